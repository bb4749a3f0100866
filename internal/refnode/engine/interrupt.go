package engine

// errInterrupted is the error of a command that is aborted because the channel Engine.Closed is closed.
const errInterrupted replyError = "ERR the node is closed"

// checkClosed aborts the running command if the node is closed. Call it in long loops, but only before the command
// has changed any data.
//
// It aborts with a panic, because there is no other way to stop a function such as slices.SortFunc.
func (e *Engine) checkClosed() {
	select {
	case <-e.Closed:
		if e.running.interruptible {
			panic(errInterrupted)
		}
	default:
	}
}

// run runs the handler of the command, and turns an interruption into an error.
func (c *cmd) run() (err error) {
	c.interruptible = true
	defer func() {
		c.interruptible = false
		if p := recover(); p == errInterrupted {
			err = errInterrupted
		} else if p != nil {
			panic(p)
		}
	}()
	return handlers[c.name](c)
}
