package conn

import "time"

// How replies are read if their caller is busy with another connection:
//
// A caller that uses several connections waits for them one after the other. While the caller waits for a node that
// hangs, the replies of the other nodes stay unread. If the caller's context then ends, readAvailable reads the
// replies that have arrived.
//
// readAvailable must not block, because that would delay the cancelled call. So it first peeks at the socket to see
// whether there is data. Some connections do not support peeking. For these, a background goroutine reads the replies
// before the context ends.

// unattendedAfter is how long replies may stay unread before a background goroutine reads them. It applies only to
// connections that cannot peek at their socket. The delay keeps short calls fast: their callers read the replies
// themselves, so nobody has to wake them.
const unattendedAfter = 2 * time.Millisecond

// newUnattendedTimer returns a stopped timer for readUnattended. It returns nil if the connection can peek at its
// socket, because such a connection needs no timer.
func (c *Conn) newUnattendedTimer() *time.Timer {
	if c.peeker != nil && systemPeeks {
		return nil
	}
	timer := time.AfterFunc(time.Hour, c.readUnattended)
	timer.Stop()
	return timer
}

// noteUnattended starts the timer for readUnattended if replies are pending and no goroutine is reading from the
// connection. c.mu must be locked.
func (c *Conn) noteUnattended() {
	if c.unattended != nil && !c.unattendedArmed && !c.reading && !c.pending.empty() {
		c.unattendedArmed = true
		c.unattended.Reset(unattendedAfter)
	}
}

// readUnattended starts a goroutine that reads replies. It does so only if a caller still needs replies and no other
// goroutine is reading.
func (c *Conn) readUnattended() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unattendedArmed = false
	if c.closeErr != nil || c.reading || !c.hasWaitingCallersLocked() {
		return
	}
	c.reading, c.idleReading = true, true
	c.readerTurns++
	c.goroutines.Go(c.readIdle)
}
