package main

import (
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"strings"
)

// printMarkdown prints two tables for the documentation: a short table with the most important
// results, and a table with all results.
func printMarkdown(w io.Writer, results []*result) {
	printShortTable(w, results)
	fmt.Fprintln(w)
	printFullTable(w, results)
}

// shortRows are the rows of the short table. If a row lists several test cases, it shows one value for each of them.
var shortRows = []struct {
	title     string
	testCases []string
	value     func(outcome) string
}{
	{"master killed: last error after the servers were writable again", []string{"killed/pinned"}, lastErrorOf},
	{"master hung (SIGSTOP): likewise", []string{"hung/pinned"}, lastErrorOf},
	{"errors on the two healthy shards, killed / hung", []string{"killed/pinned", "hung/pinned"}, healthyOf},
	{"healthy shards' rate against the time before the fault, unpinned callers, killed / hung", []string{"killed/unpinned", "hung/unpinned"}, rateOf},
	{"share of the healthy shards' calls that succeed, arrivals at a fixed rate, killed / hung", []string{"killed/arrivals", "hung/arrivals"}, succeededOf},
}

func lastErrorOf(o outcome) string { return formatInstant(o.lastError) }
func healthyOf(o outcome) string   { return formatCount(o.healthy) }
func succeededOf(o outcome) string { return fmt.Sprintf("%.3f", o.succeeded) }
func rateOf(o outcome) string      { return fmt.Sprintf("%.2f", o.rate) }

func printShortTable(w io.Writer, results []*result) {
	clients := clientsOf(results)
	header := []string{""}
	for _, c := range clients {
		header = append(header, c.title())
	}
	printRow(w, header)
	printRow(w, append([]string{"---"}, slices.Repeat([]string{"--:"}, len(clients))...))
	for _, r := range shortRows {
		row := []string{r.title}
		for _, c := range clients {
			row = append(row, valuesOf(results, c, r.testCases, r.value))
		}
		printRow(w, row)
	}
}

func valuesOf(results []*result, client clientKind, testCases []string, value func(outcome) string) string {
	var values []string
	for _, name := range testCases {
		text := "-"
		for _, r := range results {
			if r.client.name == client.name && r.testCase.name() == name {
				text = value(r.median)
			}
		}
		values = append(values, text)
	}
	return strings.Join(values, " / ")
}

func printFullTable(w io.Writer, results []*result) {
	header := []string{"", "callers", "client", "outage", "last error", "victim", "healthy", "rate", "succeeded", "served", "gap",
		"unknown", "lost", "replication", "doubled"}
	printRow(w, header)
	printRow(w, append([]string{"---", "---", "---"}, slices.Repeat([]string{"--:"}, len(header)-3)...))
	for _, r := range results {
		o, n := r.median, r.median.increments
		printRow(w, []string{r.testCase.scenario.title, string(r.testCase.callers), r.client.name,
			formatSeconds(o.outage), formatInstant(o.lastError), formatCount(o.victim), formatCount(o.healthy),
			rateOf(o), succeededOf(o), fmt.Sprintf("%.2f", o.served), formatSeconds(o.gap),
			fmt.Sprint(n.unknown), fmt.Sprint(n.lost), fmt.Sprint(n.replication), fmt.Sprint(n.doubled)})
	}
}

// clientsOf returns the clients that have results.
func clientsOf(results []*result) (clients []clientKind) {
	for _, c := range clientKinds {
		if slices.ContainsFunc(results, func(r *result) bool { return r.client.name == c.name }) {
			clients = append(clients, c)
		}
	}
	return clients
}

// title returns the name of the client, and the version of the client that is compiled into this
// program.
func (c clientKind) title() string {
	info, ok := debug.ReadBuildInfo()
	if !ok || c.module == "" {
		return c.name
	}
	for _, m := range info.Deps {
		if m.Path == c.module {
			return c.name + " " + strings.TrimPrefix(m.Version, "v")
		}
	}
	return c.name
}

func printRow(w io.Writer, columns []string) {
	fmt.Fprintln(w, "| "+strings.Join(columns, " | ")+" |")
}
