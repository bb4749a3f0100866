package conn

import "time"

// A caller with exchanges on several connections waits for them one after the other. While it waits for a node that
// hangs, the replies of the other nodes stay unread. If its context then ends, readAvailable picks them up.
//
// readAvailable must peek at the socket, because a read could block and so delay the cancelled call. On a connection
// where it cannot peek, a goroutine reads these replies before the context ends.

// unattendedAfter is how long a connection that cannot peek leaves the replies of a caller unread. The delay keeps
// short calls fast: their callers read for themselves, so nobody has to wake them.
const unattendedAfter = 2 * time.Millisecond

// newUnattendedTimer returns the stopped timer that calls readUnattended. It returns nil if the connection can peek.
func (c *Conn) newUnattendedTimer() *time.Timer {
	if c.peeker != nil && systemPeeks {
		return nil
	}
	timer := time.AfterFunc(time.Hour, c.readUnattended)
	timer.Stop()
	return timer
}

// noteUnattended starts the timer for readUnattended if exchanges are pending and nobody reads. c.mu must be locked.
func (c *Conn) noteUnattended() {
	if c.unattended != nil && !c.unattendedArmed && !c.reading && !c.pending.empty() {
		c.unattendedArmed = true
		c.unattended.Reset(unattendedAfter)
	}
}

// readUnattended starts an idle reader if a caller still needs replies and nobody reads.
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
