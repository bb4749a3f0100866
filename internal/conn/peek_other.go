//go:build !(darwin || dragonfly || freebsd || linux || netbsd || openbsd)

package conn

const systemPeeks = false

func setNonblock(uintptr) {}

// peek always reports that there is nothing to read, because this system offers no way to peek at a socket. So Submit
// cannot detect that the node has closed an idle connection. watchIdle detects it a little later.
func (p *peeker) peek(uintptr) { p.found = nothingToRead }
