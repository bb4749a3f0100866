package main

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// standingOf returns laps of one second, in which each result costs `cost`.
func standingOf(name string, cost time.Duration, rates ...int) standing {
	s := standing{name: name}
	for _, rate := range rates {
		s.laps = append(s.laps, lap{checked: rate, took: time.Second, cpu: time.Duration(rate) * cost})
	}
	return s
}

func steady(rate int) []int { return slices.Repeat([]int{rate}, 6) }

// beside100 returns the outcome of a race with a peer that has a rate of 100 and a cost of 10.
func beside100(cost time.Duration, rates ...int) outcome {
	return outcome{standings: []standing{standingOf("ours", cost, rates...), standingOf("peer", 10, steady(100)[:len(rates)]...)}}
}

func TestTableBeginsWithTheRowOfTheWorstCell(t *testing.T) {
	jobs := []job{
		{name: "mediocre", small: input{bytes: 64}, large: input{bytes: megabyte}},
		{name: "not run"},
		{name: "mostly fast", small: fewKeys, large: input{count: 10_000}, unit: "keys"},
		{name: "fast", small: input{shards: 3}, large: input{callers: 1024, bytes: 20 * kilobyte}},
		{name: "broken", small: smallValues, large: smallValues},
	}
	s := survey{delay: time.Millisecond, jitter: 2 * time.Millisecond, seed: 7}
	s.rows = selectRows(jobs, 0, func(name string) bool { return name != "fast/small/loopback" })
	for i, outcomes := range [][]outcome{
		{beside100(10, steady(90)...), beside100(10, 90, 95, 95, 95, 95, 110), beside100(10, steady(100)...), beside100(20, steady(100)...)},
		{},
		{beside100(5, steady(300)...), beside100(5, steady(300)...), beside100(5, steady(300)...), beside100(0, steady(50)...)},
		{beside100(5, steady(2500)...), beside100(5, 200, 200), {}},
		{beside100(5, steady(900)...), {err: errors.New("broken")}},
	} {
		for j, o := range outcomes {
			s.rows[i].selected()[j].outcome = o
		}
	}
	var out strings.Builder
	s.printTable(&out)
	table, legend, _ := strings.Cut(out.String(), "\n\n")
	require.Equal(t, tableHead+`
| broken | 64 × 64 B | **9.00** / **0.50** | failed | 64 × 64 B |  |  |
| mostly fast | 32 × 10 keys, 64 B | **3.00** / **0.50** | **3.00** / **0.50** | 10,000 keys | **3.00** / **0.50** | **0.50** / - |
| mediocre | 64 B | **0.90** / 1.00 | 0.95 / 1.00 | 1 MB | 1.00 / 1.00 | 1.00 / **2.00** |
| fast | 3 shards |  | **25** / **0.50** | 1,024 × 20 KB | 2.00 / 0.50 † |  |`, table)
	require.Contains(t, legend, "1 ms to 3 ms late")
	require.Contains(t, legend, "-seed 7")
}

func TestBothRatiosAreToTheFastestPeer(t *testing.T) {
	o := outcome{standings: []standing{
		standingOf("ours", 10, steady(400)...), standingOf("cheap", 1, steady(100)...), standingOf("fast", 40, steady(200)...),
	}}
	require.Equal(t, "throughput 2.00 (2.00–2.00), CPU time 0.25 (0.25–0.25), beside fast", o.line())
}

func TestRaceRotatesAndDropsOnlyHopelessPeers(t *testing.T) {
	var order string
	runner := func(name string, rates ...int) entrant {
		return entrant{name, func() lap {
			order += name
			return lap{checked: rates[min(strings.Count(order, name), len(rates))-1], took: time.Second}
		}}
	}
	c := contest{survey: &survey{rounds: 4, limit: time.Hour}, interrupted: t.Context()}
	c.race(runner("o", 1), runner("f", 100), runner("h", 50), runner("d", 10, 100)) // ours, fast, hopeless, and disturbed once
	require.Equal(t, "ofhd"+"fhdo"+"dof"+"dof", order)
}

func TestSlowCellRunsFewerRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := entrant{"slow", func() lap {
			time.Sleep(2 * time.Second)
			return lap{checked: 1, took: 2 * time.Second}
		}}
		c := contest{survey: &survey{rounds: 6, limit: time.Second}, interrupted: t.Context()}
		c.race(slow, slow)
		require.Len(t, c.standings[0].laps, 2)
		require.Len(t, c.standings[1].laps, 2)
	})
}
