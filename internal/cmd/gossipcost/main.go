// Gossipcost simulates the cluster bus for clusters of several sizes, and prints the cost of the gossip as a Markdown
// table.
//
//	go run ./internal/cmd/gossipcost -nodes 10,100 -timeouts 5,15 -svg gossip.svg
//
// With the flag -table, it runs no simulation. It reads an existing table from a Markdown file, and draws the picture
// from that table.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/slotmesh/slotmesh/internal/refnode/bussim"
)

const (
	tableHead = "| nodes | node timeout, s | sent per node, kB/s | messages/s | new node known, s | FAIL, s | new master, s |\n" +
		"|---:|---:|---:|---:|---:|---:|---:|\n"
	rowFormat = "| %d | %d | %.1f | %.1f | %.1f | %.1f | %.1f |\n"
)

// A row is one line of the table.
type row struct {
	nodes, timeout                           int
	kilobytes, messages, join, fail, promote float64
}

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "gossipcost:", err)
		os.Exit(1)
	}
}

func run(args []string, out io.Writer) (err error) {
	sizes, timeouts := []int{10, 30, 100, 300, 1000, 2000}, []int{5, 15, 60}
	flags := flag.NewFlagSet("gossipcost", flag.ContinueOnError)
	flags.Func("nodes", "even cluster sizes (default 10,30,100,300,1000,2000)", numbers(&sizes, 6, 4000))
	flags.Func("timeouts", "node timeouts in seconds (default 5,15,60)", numbers(&timeouts, 1, 3600))
	seed := flags.Uint64("seed", 1, "seed of the simulation")
	picture := flags.String("svg", "", "write a picture to this `file`")
	table := flags.String("table", "", "read the results from this Markdown `file`")
	if err := flags.Parse(args); err != nil {
		return err
	}
	var rows []row
	if *table != "" {
		rows, err = readTable(*table)
	} else {
		rows, err = simulate(sizes, timeouts, *seed, out)
	}
	if err != nil || *picture == "" {
		return err
	}
	return os.WriteFile(*picture, draw(rows), 0o644)
}

// numbers returns a function that parses a flag value such as "10,100" into *list.
func numbers(list *[]int, least, most int) func(string) error {
	return func(text string) error {
		*list = nil
		for field := range strings.SplitSeq(text, ",") {
			n, err := strconv.Atoi(field)
			if err != nil || n < least || n > most {
				return fmt.Errorf("%q is not a number from %d to %d", field, least, most)
			}
			*list = append(*list, n)
		}
		return nil
	}
}

func simulate(sizes, timeouts []int, seed uint64, out io.Writer) (rows []row, err error) {
	fmt.Fprint(out, tableHead)
	for _, nodes := range sizes {
		for _, timeout := range timeouts {
			c, err := bussim.Measure(nodes, int64(timeout)*1000, seed)
			if err != nil {
				return nil, fmt.Errorf("%d nodes, node timeout %d s: %w", nodes, timeout, err)
			}
			r := row{nodes / 2 * 2, timeout, c.Bytes / 1000, c.Messages, float64(c.Join) / 1000, float64(c.Fail) / 1000, float64(c.Promote) / 1000}
			fmt.Fprintf(out, rowFormat, r.nodes, r.timeout, r.kilobytes, r.messages, r.join, r.fail, r.promote)
			rows = append(rows, r)
		}
	}
	return rows, nil
}

func readTable(path string) (rows []row, err error) {
	text, err := os.ReadFile(path)
	format := strings.ReplaceAll(rowFormat, "%.1f", "%f")
	for line := range strings.Lines(string(text)) {
		var r row
		if _, err := fmt.Sscanf(line, format, &r.nodes, &r.timeout, &r.kilobytes, &r.messages, &r.join, &r.fail, &r.promote); err == nil {
			rows = append(rows, r)
		}
	}
	if err == nil && len(rows) == 0 {
		err = fmt.Errorf("%s contains no table of this program", path)
	}
	return rows, err
}
