package main

import (
	"regexp"
	"slices"

	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

const megabyte = 1 << 20

var manyKeysCallers = []int{1, 32}

// quickCells returns the cells (workloads) that run by default. Their fields Spin, Procs and MaxKeys are set later, by
// the function `combine`.
func quickCells() []worker.Cell {
	return slices.Concat(
		cellsOf([]int{64}, []int{1, 16, 64, 256, 1024}, []int{10, 100, 1000}),
		queryCells, largeValueCells(), networkCells, pipelineCells(),
	)
}

var queryCells = []worker.Cell{
	{Command: "evalsha", Keys: 1, Size: 64, Callers: 64},
	{Command: "hgetall", Keys: 1, Size: 16, Callers: 16},
	{Command: "zrange", Keys: 1, Size: 16, Callers: 16},
}

var networkCells = []worker.Cell{
	{Command: "get", Keys: 1, Size: 64, Callers: 64, Network: worker.TLS},
	{Command: "set", Keys: 1, Size: 64, Callers: 64, Network: worker.TLS},
	{Command: "get", Keys: 1, Size: 64, Callers: 256, Network: worker.Delayed},
	{Command: "get", Keys: 1, Size: 64 << 10, Callers: 1024, Network: worker.Delayed},
	{Command: "get", Keys: 1, Size: 64, Callers: 1024, OpenLoop: true},
}

func largeValueCells() []worker.Cell {
	return append(cellsOf([]int{64 << 10, megabyte, 100 * megabyte}, []int{1}, nil),
		cellsOf([]int{64 << 10}, []int{1024}, nil)...)
}

func fullCells() []worker.Cell {
	cells := cellsOf([]int{64, 1 << 10, 64 << 10}, []int{1, 4, 16, 64, 256, 1024}, []int{10, 100, 1000, 10_000})
	for _, callers := range []int{1, 4, 16, 64, 256, 1024} {
		for _, command := range []string{"mixed", "urgent"} {
			cells = append(cells, worker.Cell{Command: command, Keys: 1, Size: 64, Callers: callers})
		}
	}
	for _, c := range quickCells() {
		if !slices.Contains(cells, c) {
			cells = append(cells, c)
		}
	}
	return append(cells, manyKeysCells("pipeline", 1000, 64)...)
}

// cellsOf returns the following workloads (cells) for each value size in `sizes`:
//   - GET and SET, for each number of callers in `callers`
//   - MGET and MSET, for each number of keys in `keys`
//
// It skips MGET and MSET workloads with more than 16 MB per call. They would measure the speed of memory, not of the
// client.
func cellsOf(sizes, callers, keys []int) []worker.Cell {
	var cells []worker.Cell
	for _, size := range sizes {
		for _, command := range []string{"get", "set"} {
			for _, n := range callers {
				cells = append(cells, worker.Cell{Command: command, Keys: 1, Size: size, Callers: n})
			}
		}
		for _, command := range []string{"mget", "mset"} {
			for _, n := range keys {
				if n*size <= 16*megabyte {
					cells = append(cells, manyKeysCells(command, n, size)...)
				}
			}
		}
	}
	return cells
}

func pipelineCells() []worker.Cell {
	var cells []worker.Cell
	for _, n := range []int{10, 100, 10_000, 1_000_000} {
		for _, command := range []string{"pipeline", "tx"} {
			if n <= 100 {
				cells = append(cells, manyKeysCells(command, n, 64)...)
			} else {
				cells = append(cells, worker.Cell{Command: command, Keys: n, Size: 64, Callers: 1})
			}
		}
	}
	return cells
}

func manyKeysCells(command string, keys, size int) []worker.Cell {
	var cells []worker.Cell
	for _, callers := range manyKeysCallers {
		cells = append(cells, worker.Cell{Command: command, Keys: keys, Size: size, Callers: callers})
	}
	return cells
}

// combine returns a copy of each workload in `cells` for each combination of the values in `spins` (Cell.Spin) and
// `procs` (GOMAXPROCS).
func combine(cells []worker.Cell, spins []bool, procs []int, maxKeys int) []worker.Cell {
	var combined []worker.Cell
	for _, n := range procs {
		for _, spin := range spins {
			for _, c := range cells {
				c.Procs, c.Spin, c.MaxKeys = n, spin, maxKeys
				combined = append(combined, c)
			}
		}
	}
	return combined
}

func matching(cells []worker.Cell, only, skip *regexp.Regexp) []worker.Cell {
	var matched []worker.Cell
	for _, c := range cells {
		if only.MatchString(c.Name()) && !skip.MatchString(c.Name()) {
			matched = append(matched, c)
		}
	}
	return matched
}
