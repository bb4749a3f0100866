package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"time"

	"golang.org/x/term"

	"github.com/slotmesh/slotmesh/admin"
)

// print writes a value as JSON, or as the text of its String method.
func (s *session) print(value any) error {
	if s.json {
		return json.NewEncoder(s.stdout).Encode(value)
	}
	_, err := fmt.Fprint(s.stdout, value)
	return err
}

// table writes a value as JSON or as a table. For a table, the callback `rows` writes the lines, with tabs between
// the columns.
func (s *session) table(value any, rows func(io.Writer)) error {
	if s.json {
		return s.print(value)
	}
	w := tabwriter.NewWriter(s.stdout, 0, 0, 2, ' ', 0)
	rows(w)
	return w.Flush()
}

// planned builds the handler for a subcommand that changes the cluster. The handler calls makePlan and prints the
// plan. It executes the plan only if the flag -yes is set.
func (s *session) planned(makePlan func(ctx context.Context, args []string) (*admin.Plan, error)) work {
	yes := s.yesFlag("run the plan")
	verbose := s.flags.Bool("verbose", false, "do not shorten lists of keys")
	var accepted []string
	s.flags.Func("accept", "run the plan despite the `danger` with this name"+repeatable, func(names string) error {
		accepted = append(accepted, strings.Fields(strings.ReplaceAll(names, ",", " "))...)
		return nil
	})
	return func(ctx context.Context, args []string) error {
		stop := reportPlanning(s.stderr)
		plan, err := makePlan(ctx, args)
		stop()
		if err != nil {
			return err
		}
		for i, step := range plan.Steps {
			plan.Steps[i].Text = admin.ForOperators(step.Text)
		}
		warnings := strings.Join(plan.Warnings, "; ")
		reword(plan.Warnings)
		for i, danger := range plan.Dangers {
			plan.Dangers[i].Text = admin.ForOperators(danger.Text)
		}
		plan.Accept(accepted...)
		if err := cmp.Or(s.print(plan), plan.Refusal()); err != nil || len(plan.Steps) == 0 {
			return err
		}
		if !*yes {
			s.printCommands("the warnings", warnings)
			fmt.Fprintln(s.stderr, "Nothing was changed. Add -yes to run this plan.")
			return nil
		}
		bar := progressBar{session: s, terminal: isTerminal(s.stderr) && !s.json, verbose: *verbose}
		err = plan.Run(ctx, bar.show)
		bar.endList()
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("%w (interrupted: the same command continues, unless the plan names another)", err)
		} else if err != nil {
			return err
		}
		last := "finished"
		if bar.checked != "" {
			last += ": " + bar.checked
		}
		return s.table(map[string]bool{"finished": true}, func(w io.Writer) { fmt.Fprintln(w, last) })
	}
}

// printCommands prints the commands that a message of package admin advises, as lines to paste.
func (s *session) printCommands(origin, message string) {
	if s.admin == nil {
		return
	}
	for i, line := range s.admin.Commands(message) {
		if i == 0 {
			fmt.Fprintf(s.stderr, "commands for the advice in %s:\n", origin)
		}
		fmt.Fprintln(s.stderr, "    "+s.connection.withLogin(line))
	}
}

// reportPlanning prints a line every 5 s, until the returned function is called.
func reportPlanning(w io.Writer) (stop func()) {
	done, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-time.After(5 * time.Second):
				fmt.Fprintln(w, "making the plan: waiting for the servers")
			case <-done:
				return
			}
		}
	}()
	return func() {
		close(done)
		<-stopped
	}
}

func (s *session) yesFlag(usage string) *bool {
	yes := s.flags.Bool("yes", false, usage)
	alias(s.flags, "cluster-yes", "yes")
	return yes
}

func reword(texts []string) {
	for i, text := range texts {
		texts[i] = admin.ForOperators(text)
	}
}

func isTerminal(w io.Writer) bool {
	file, ok := w.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
