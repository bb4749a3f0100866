package command

import "time"

// Nothing safely ends the wait of a blocking pop, such as BLPOP: closing the connection can lose an element, and CLIENT UNBLOCK
// crashes Redis 6.2 to 7.2 while writes are paused. So a pop that may have to end early is sent as a series of long polls. Each is
// the same command with a short timeout, and a cancelled call reads the reply to the running one.

const (
	// LongPoll is the timeout of one long poll.
	LongPoll = time.Second
	// BlockTolerance is how inexactly a wait may end. Servers check these timeouts only every 100 ms.
	BlockTolerance = 100 * time.Millisecond
)

// HasTimedOut reports whether a long poll that has just got the reply nil, and whose timeout ends at `due`, needs a successor. If the
// reply has come much too early, somebody has ended the whole wait with CLIENT UNBLOCK.
func HasTimedOut(due time.Time) bool { return time.Until(due) <= BlockTolerance }
