//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package conn

const systemPeeks = false

func setNonblock(uintptr) {}

// peek always reports that there is nothing to read, because this system cannot peek at a socket. So if the node
// closes an idle connection, Submit does not notice. The goroutine that runs watchIdle notices it a little later.
func (p *peeker) peek(uintptr) { p.found = nothingToRead }
