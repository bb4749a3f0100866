// Package worker runs the load of one client in a separate process. The benchmarks start one worker
// for each client and send requests to it.
package worker

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
)

// Env names the environment variable that starts the program as a worker. Any non-empty value has this effect.
const Env = "SLOTMESH_BENCHMARKS_WORKER"

// IsWorker reports whether this process was started as a worker.
func IsWorker() bool { return os.Getenv(Env) != "" }

// Main reads requests from standard input, one JSON document per line, and writes the responses to standard output.
//
// The end of standard input means that the parent process has ended or has closed this worker. Main then exits at
// once, even during a request.
func Main() {
	signal.Ignore(os.Interrupt, syscall.SIGTERM) // the parent process receives these signals too, and then closes the worker
	lines := make(chan []byte)
	go func() {
		in := bufio.NewScanner(os.Stdin)
		in.Buffer(nil, megabyte)
		for in.Scan() {
			lines <- append([]byte(nil), in.Bytes()...)
		}
		os.Exit(0)
	}()
	var w worker
	out := json.NewEncoder(os.Stdout)
	for line := range lines {
		response, err := w.handle(line)
		if err != nil {
			response.Error = err.Error()
		}
		if err := out.Encode(response); err != nil {
			fmt.Fprintln(os.Stderr, "benchmarks: worker:", err)
			os.Exit(1)
		}
	}
}

// worker handles requests. It uses the same client for all of them.
type worker struct {
	opened  *OpenRequest
	client  clients.Client
	callers []caller // nil until the first MeasureRequest
	traffic *traffic

	otherData [][]byte // see NewOtherData
}

var errNotOpen = errors.New("the first request must open a client")

func (w *worker) handle(line []byte) (Response, error) {
	var r Request
	if err := json.Unmarshal(line, &r); err != nil {
		return Response{}, err
	}
	switch {
	case r.Open != nil:
		return Response{}, w.open(r.Open)
	case r.Ping != nil:
		took, err := ping(*r.Ping)
		return Response{Ping: took}, err
	case w.client == nil:
		return Response{}, errNotOpen
	case r.Measure != nil:
		return w.measure(r.Measure)
	case r.Overload != nil:
		return w.overload(r.Overload)
	case r.Cancel != nil:
		return w.cancel(r.Cancel)
	case r.Traffic != nil:
		return w.handleTraffic(r.Traffic)
	}
	return Response{}, errors.New("the request is empty")
}

func (w *worker) open(r *OpenRequest) error {
	w.opened = r
	client, err := ClientNamed(r.Client)
	if err == nil {
		w.client, err = client.open(context.Background(), r.Config)
	}
	return err
}

func (w *worker) measure(r *MeasureRequest) (_ Response, err error) {
	if w.callers == nil {
		if w.opened.Client == Raw {
			w.callers, err = prepareRaw(w.opened.Config, r.Cell)
		} else {
			w.callers, err = prepare(w.client, *r)
		}
		if err != nil {
			return Response{}, err
		}
		w.otherData = NewOtherData()
	}
	var s Sample
	err = WithProfile(r.Profile, func() (err error) {
		s, err = measure(w.callers, *r)
		return err
	})
	if err == nil && r.Cell.IsPaced() {
		s.Pacing, err = pacingCost(*r)
		s.CPU = max(0, s.CPU-s.Pacing)
	}
	return Response{Sample: &s}, err
}
