package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

// settings are the values of the flags.
type settings struct {
	cells    []worker.Cell
	clients  []worker.Client
	rounds   int
	restarts int
	slice    time.Duration
	addrs    []string // if nil, the program starts a cluster
	out      string
	maxKeys  int
	timeout  time.Duration
	verbose  bool
	profile  string

	cancel  bool
	samples int

	large bool

	reshard  bool
	slots    int
	every    time.Duration
	markdown bool

	launcher launcher
}

// selection has the command-line flags that select workloads (cells) and clients.
type selection struct {
	set, clients, spin, procs string
	only, skip                regexp.Regexp
}

func parseFlags(args []string, stderr io.Writer) (_ *settings, err error) {
	flags := flag.NewFlagSet("benchmarks", flag.ContinueOnError)
	flags.SetOutput(stderr)
	var s settings
	var selected selection
	s.define(flags)
	selected.define(flags)
	if err := flags.Parse(args); err != nil {
		return nil, err
	}
	if flags.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if s.clients, err = parseClients(cmp.Or(selected.clients, s.defaultClients(selected.spin))); err != nil {
		return nil, err
	}
	if s.cells, err = selected.cells(s.maxKeys); err != nil {
		return nil, err
	}
	if s.profile != "" {
		s.rounds, s.slice = cmp.Or(s.rounds, 1), cmp.Or(s.slice, 3*time.Second)
	}
	s.rounds = cmp.Or(s.rounds, choose(selected.set == "quick", 9, 3))
	s.slice = cmp.Or(s.slice, 100*time.Millisecond)
	return &s, s.validate()
}

func (s *selection) define(flags *flag.FlagSet) {
	flags.StringVar(&s.set, "cells", "quick", "`set` of cells: quick, or full for more sizes and numbers of callers")
	flags.TextVar(&s.only, "only", regexp.MustCompile(""), "run only cells whose names match this `regexp`, for example get/64B/256")
	flags.TextVar(&s.skip, "skip", regexp.MustCompile("^$"), "skip cells whose names match this `regexp`")
	flags.StringVar(&s.clients, "clients", "", "comma-separated `names` from "+strings.Join(worker.ClientNames(), ",")+" (default all but floor; slotmesh,goredis with -spin on)")
	flags.StringVar(&s.spin, "spin", "", "run cells beside goroutines that compute: `off`, on or both (default off for quick, both for full)")
	flags.StringVar(&s.procs, "procs", "", "comma-separated `values` of GOMAXPROCS (default the machine's for quick, 1,2,8 for full)")
}

func (s *settings) define(flags *flag.FlagSet) {
	flags.Func("addrs", "comma-separated `host:port` addresses of a running cluster, for the cells without TLS; its keys bench:... and {bench:...}... are overwritten (default start a cluster)", func(list string) error {
		s.addrs = strings.Split(list, ",")
		return nil
	})
	flags.IntVar(&s.rounds, "rounds", 0, "`number` of slices, or of reshards, for each client (default 9 for quick, 3 for full)")
	flags.IntVar(&s.restarts, "restarts", 2, "`number` of times to replace the processes of all clients in each cell")
	flags.DurationVar(&s.slice, "slice", 0, "how long to measure in each slice; up to three times longer in cells with few calls (default 100ms; 3s with -cpuprofile)")
	flags.IntVar(&s.maxKeys, "keys", 100_000, "maximum `number` of keys that the calls of a cell choose from")
	flags.DurationVar(&s.timeout, "timeout", 0, "read and write timeout of all clients in the cells (default each client's own)")
	flags.StringVar(&s.out, "out", "", "write the results of all rounds to this `file`, as JSON")
	flags.BoolVar(&s.verbose, "v", false, "print the absolute figures of all clients to standard error")
	flags.StringVar(&s.profile, "cpuprofile", "", "write a CPU profile of one client (default slotmesh) in one cell to this `file`")
	flags.BoolVar(&s.cancel, "cancel", false, "measure how soon a call returns after its context is cancelled")
	flags.IntVar(&s.samples, "samples", 300, "with -cancel: `number` of calls to cancel in each situation")
	flags.BoolVar(&s.reshard, "reshard", false, "measure how long slots take to move while callers write and read 100 keys at once")
	flags.IntVar(&s.slots, "slots", 1_800, "with -reshard: `number` of slots to move away from one master")
	flags.DurationVar(&s.every, "every", 32*time.Millisecond, "with -reshard: time between the starts of a caller's calls; 0 means no pause")
	flags.BoolVar(&s.markdown, "markdown", false, "with -reshard: print the table as Markdown")
	flags.BoolVar(&s.large, "large", false, "compare with go-redis: INCR beside a GET of 16 MiB at 100 Mbit/s")
}

func (s *settings) validate() error {
	switch {
	case s.cancel && s.addrs != nil:
		return errors.New("-cancel stops a node: it does not go with -addrs")
	case s.reshard && s.addrs != nil:
		return errors.New("-reshard moves slots: it does not go with -addrs")
	case s.large && s.addrs != nil:
		return errors.New("-large starts its own cluster: it does not go with -addrs")
	case min(s.rounds, s.maxKeys, s.samples, s.slots) < 1 || s.slice <= 0 || min(s.every, s.timeout) < 0 || s.restarts < 0:
		return errors.New("-rounds, -slice, -keys, -samples and -slots must be positive, and -every, -timeout and -restarts not negative")
	case s.profile != "" && (len(s.cells) != 1 || len(s.clients) != 1 || s.rounds != 1):
		return errors.New("-cpuprofile needs one cell, one client and one round: use for example -only '^get/64B/1$'")
	}
	return nil
}

func (s *settings) defaultClients(spin string) string {
	switch {
	case s.reshard:
		return "slotmesh,rueidis,goredis"
	case s.profile != "":
		return "slotmesh"
	case spin == "on":
		return "slotmesh,goredis"
	}
	return clientsExcept(worker.Floor)
}

// clientsExcept returns the names of all clients except the given one, separated by commas.
func clientsExcept(name string) string {
	return strings.Join(slices.DeleteFunc(worker.ClientNames(), func(n string) bool { return n == name }), ",")
}

// parseClients returns the clients in a comma-separated list.
func parseClients(list string) ([]worker.Client, error) {
	var clients []worker.Client
	for name := range strings.SplitSeq(list, ",") {
		c, err := worker.ClientNamed(name)
		if err != nil {
			return nil, err
		}
		clients = append(clients, c)
	}
	return clients, nil
}

func (s *selection) cells(maxKeys int) ([]worker.Cell, error) {
	quick := s.set == "quick"
	if !quick && s.set != "full" {
		return nil, fmt.Errorf("-cells %q: there are quick and full", s.set)
	}
	spins, err := parseSpin(s.spin, quick)
	if err != nil {
		return nil, err
	}
	procs, err := parseProcs(s.procs, quick)
	if err != nil {
		return nil, err
	}
	cells := matching(combine(choose(quick, quickCells, fullCells)(), spins, procs, maxKeys), &s.only, &s.skip)
	if len(cells) == 0 {
		return nil, fmt.Errorf("no cell matches -only %q -skip %q", &s.only, &s.skip)
	}
	return cells, nil
}

func parseSpin(text string, quick bool) ([]bool, error) {
	switch text {
	case "":
		return choose(quick, []bool{false}, []bool{false, true}), nil
	case "off":
		return []bool{false}, nil
	case "on":
		return []bool{true}, nil
	case "both":
		return []bool{false, true}, nil
	}
	return nil, fmt.Errorf("-spin %q: there are off, on and both", text)
}

func parseProcs(text string, quick bool) ([]int, error) {
	if text == "" {
		return choose(quick, []int{runtime.GOMAXPROCS(0)}, []int{1, 2, 8}), nil
	}
	var counts []int
	for word := range strings.SplitSeq(text, ",") {
		n, err := strconv.Atoi(word)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("-procs: %q is no number of processors", word)
		}
		counts = append(counts, n)
	}
	return counts, nil
}

// choose returns `a` if `first` is true, and `b` otherwise.
func choose[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}
