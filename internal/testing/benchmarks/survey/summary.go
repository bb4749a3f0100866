package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/figures"
)

// summaryCells are the rows of docs/reference/performance.md, in their order. The first peer of each job is go-redis.
var summaryCells = []string{
	"Get, one caller/small/loopback",
	"Get, some callers/small/loopback",
	"Get, some callers/small/delayed",
	"Get, some callers/large/loopback",
	"Get, TLS/small/loopback",
	"Set, many callers/small/loopback",
	"MGet/small/loopback",
	"MGet/large/delayed",
	"MSet/small/loopback",
	"Pipeline/large/loopback",
	"Script.Run/small/loopback",
	"Watch/small/loopback",
	"BLPop/small/loopback",
	"Cache hit, Get/large/loopback",
	"Loader, misses/small/loopback",
	"Messages, many subscribers/large/loopback",
}

const summaryHead = `| Job | Input | Beside go-redis with its defaults | Beside the best peer | The best peer |
|---|---|--:|--:|---|`

// printSummary prints the cells that have run, each with both of its races.
func (s *survey) printSummary(w io.Writer) {
	cells := s.cells()
	slices.SortFunc(cells, func(a, b *cell) int { return slices.Index(summaryCells, a.name) - slices.Index(summaryCells, b.name) })
	fmt.Fprintln(w, summaryHead)
	for _, c := range cells {
		if c.standings == nil {
			continue
		}
		input := c.input.describe(c.job.unit)
		if c.delayed {
			input += ", delayed"
		}
		figures.PrintRow(w, []string{c.job.name, input, c.besideDefaults.markdown(), c.markdown(), c.bestPeer().name})
	}
	s.printLegend(w, "the other client")
}
