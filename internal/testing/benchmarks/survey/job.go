package main

import (
	"fmt"
	"hash/fnv"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
)

const (
	kilobyte = 1 << 10
	megabyte = 1 << 20

	// usualBytes is the size of a value in an input that names none.
	usualBytes = 64
)

// A job is one task through one interface, and one row of the table.
type job struct {
	name string
	// run prepares the data and the clients of a cell, and then calls its method `race`, or a method that does so.
	run          func(c *contest)
	small, large input
	unit         string // what input.count counts, in the plural
	servers      siteKind
}

// An input is the size of a job. A field is 0 if it does not matter to the job.
type input struct {
	callers int // goroutines that each make one call at a time
	count   int // keys, elements or commands in one call
	bytes   int // size of a value
	shards  int // masters, if the input and not the job decides that
}

// drawn returns an input whose sizes are between half and twice those of in. A size of 1 stays, because a single caller
// or key is a case of its own. The number of shards stays too, because each number needs a new cluster.
func (in input) drawn(random *rand.Rand) input {
	for _, size := range []*int{&in.callers, &in.count, &in.bytes} {
		if *size > 1 {
			*size = max(2, int(math.Round(float64(*size)*math.Exp2(2*random.Float64()-1))))
		}
	}
	return in
}

// describe returns a text such as "32 × 10 keys, 64 B", which begins with the number of callers.
func (in input) describe(unit string) string {
	var sizes []string
	if in.count > 0 {
		sizes = append(sizes, withCommas(in.count)+" "+unit)
	}
	if in.bytes > 0 {
		sizes = append(sizes, formatBytes(in.bytes))
	}
	if in.shards > 0 {
		sizes = append(sizes, fmt.Sprint(in.shards, " shards"))
	}
	text := strings.Join(sizes, ", ")
	if in.callers > 1 {
		text = withCommas(in.callers) + " × " + text
	}
	return text
}

func withCommas(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
}

func formatBytes(n int) string {
	switch {
	case n >= 1000*kilobyte:
		return fmt.Sprintf("%.3g MB", float64(n)/megabyte)
	case n >= kilobyte:
		return fmt.Sprintf("%.3g KB", float64(n)/kilobyte)
	}
	return fmt.Sprint(n, " B")
}

// A row has the cells of one job.
type row struct {
	job
	cells [2][2]*cell // by small and large, and then by loopback and delayed; nil if the cell is not selected
}

// selectRows returns the rows that have a wanted cell. With a seed other than 0, it draws their inputs.
func selectRows(jobs []job, seed uint64, wanted func(cellName string) bool) (rows []*row) {
	for _, j := range jobs {
		if seed != 0 {
			// Each job has its own generator, so it gets the same sizes whichever other jobs exist.
			name := fnv.New64a()
			name.Write([]byte(j.name))
			random := rand.New(rand.NewPCG(seed, name.Sum64()))
			j.small, j.large = j.small.drawn(random), j.large.drawn(random)
		}
		r := &row{job: j}
		for size, sizeName := range []string{"small", "large"} {
			for link, linkName := range []string{"loopback", "delayed"} {
				if name := j.name + "/" + sizeName + "/" + linkName; wanted(name) {
					r.cells[size][link] = &cell{name: name, job: j, input: r.inputs()[size], delayed: link == 1}
				}
			}
		}
		if r.selected() != nil {
			rows = append(rows, r)
		}
	}
	return rows
}

func (r *row) inputs() [2]input { return [2]input{r.small, r.large} }

func (r *row) selected() (cells []*cell) {
	for _, pair := range r.cells {
		for _, c := range pair {
			if c != nil {
				cells = append(cells, c)
			}
		}
	}
	return cells
}
