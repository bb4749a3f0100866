//go:build !linux

package conn

// packets returns zero, because the client does not know how to ask this system.
func (*peeker) packets() packetCounts { return packetCounts{} }
