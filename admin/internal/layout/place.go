// Package layout decides which nodes become masters and which slots they serve. It does no I/O, and the same input
// always gives the same result.
package layout

import (
	"slices"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/slotmap"
)

// A Place says where a node runs. The zone may be empty.
type Place struct{ Host, Zone string }

// closeness scores how likely two nodes are to fail together. A shared host or zone raises the score.
func closeness(a, b Place) (n int) {
	if a.Host == b.Host {
		n += 1000
	}
	if a.Zone == b.Zone && a.Zone != "" {
		n += 10
	}
	return n
}

// Shards divides nodes into `count` shards. Each shard is a list of indexes into places, master first. The masters are
// spread over zones and hosts, and so are the nodes of each shard.
func Shards(places []Place, count int) [][]int {
	shards := make([][]int, count)
	for i, node := range mastersFirst(places, count) {
		shards[i%count] = append(shards[i%count], node)
	}
	for improved := true; improved; {
		improved = false
		for i, a := range shards {
			for _, b := range shards[:i] {
				improved = swapReplicas(places, a, b) || improved
			}
		}
	}
	return shards
}

// mastersFirst chooses `count` masters, spread over as many hosts and zones as possible. It returns all indexes into
// places, with the masters first.
func mastersFirst(places []Place, count int) (order []int) {
	var rest []int
	for i := range places {
		rest = append(rest, i)
	}
	near := make([]int, len(places))
	for range count {
		next := slices.MinFunc(rest, func(a, b int) int { return near[a] - near[b] })
		order, rest = append(order, next), slices.DeleteFunc(rest, func(i int) bool { return i == next })
		for i, place := range places {
			near[i] += closeness(place, places[next])
		}
	}
	return append(order, rest...)
}

// swapReplicas swaps replicas between the shards a and b. It keeps a swap only if the swap lowers the risk that the
// nodes of one shard fail together.
func swapReplicas(places []Place, a, b []int) (improved bool) {
	for i := 1; i < len(a); i++ {
		for j := 1; j < len(b); j++ {
			before := risk(places, a) + risk(places, b)
			a[i], b[j] = b[j], a[i]
			if risk(places, a)+risk(places, b) < before {
				improved = true
			} else {
				a[i], b[j] = b[j], a[i]
			}
		}
	}
	return improved
}

// risk scores how likely the nodes of a shard are to fail together. It adds up the results of the function `closeness`
// for all pairs of nodes. Pairs that include the master count twice.
func risk(places []Place, shard []int) (sum int) {
	for i := 1; i < len(shard); i++ {
		sum += closeness(places[shard[i]], places[shard[0]])
		for _, other := range shard[:i] {
			sum += closeness(places[shard[i]], places[other])
		}
	}
	return sum
}

// EvenRange returns the slots of master i when all slots are divided evenly among n masters.
func EvenRange(i, n int) slotmap.Range {
	return slotmap.Range{First: uint16(i * hashtag.Slots / n), Last: uint16((i+1)*hashtag.Slots/n - 1)}
}
