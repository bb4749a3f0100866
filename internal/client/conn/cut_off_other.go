//go:build !linux

package conn

// unacknowledged returns 0, because the client does not know how to ask this system.
func (*peeker) unacknowledged() int { return 0 }
