package slotmap

import "strconv"

// Node is one server of the cluster.
type Node struct {
	// ID is the node ID (40 hexadecimal digits), or "" if unknown. Servers before 4.0 and MOVED replies do not provide it.
	ID string
	// Addr is the address (host:port) that a client dials. This package identifies nodes by their address, because a
	// client cannot distinguish two nodes at the same address.
	Addr string
	// Hostname is the host name that the node announces, or "" if it announces none. A TLS client that dials an IP
	// address can verify the certificate against this name.
	Hostname string
}

// Shard is a master with its replicas and the slots that it serves.
type Shard struct {
	Master Node
	// Replicas are the replicas that the cluster reports as usable. None of them is a master in
	// the same Map.
	Replicas []Node
	// Ranges contains the slots of the shard in ascending order. Adjacent slots are always in the same Range.
	Ranges []Range
}

// Slots returns the number of slots that the shard serves.
func (s *Shard) Slots() int { return count(s.Ranges) }

// Range contains the slots from First to Last, including both.
type Range struct {
	First, Last uint16
}

// Len returns the number of slots in r.
func (r Range) Len() int { return int(r.Last) - int(r.First) + 1 }

// String returns r in the notation of Redis: "0-5460", or "5061" for a single slot.
func (r Range) String() string {
	first := strconv.Itoa(int(r.First))
	if r.First == r.Last {
		return first
	}
	return first + "-" + strconv.Itoa(int(r.Last))
}

func count(ranges []Range) int {
	n := 0
	for _, r := range ranges {
		n += r.Len()
	}
	return n
}
