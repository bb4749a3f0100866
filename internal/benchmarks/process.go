package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"time"

	"github.com/slotmesh/slotmesh/internal/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

// A launcher starts worker processes.
type launcher struct {
	// releasedProgram is the path of the executable that runs the client worker.Released. The workers of all other
	// clients use the current executable.
	releasedProgram string
}

// process is a running worker.
type process struct {
	client string
	cmd    *exec.Cmd
	in     io.WriteCloser
	out    *json.Decoder
}

// extraTime is how long a worker may exceed the expected duration before it is killed.
const extraTime = 90 * time.Second

// start starts a worker with GOMAXPROCS=procs and connects its client. The worker is killed when
// ctx ends.
func (l launcher) start(ctx context.Context, client worker.Client, config clients.Config, procs int) (*process, error) {
	program, err := l.program(client)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, program)
	cmd.Env = append(os.Environ(), worker.Env+"=1", "GOMAXPROCS="+strconv.Itoa(procs))
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &process{client.Name, cmd, in, json.NewDecoder(out)}
	open := &worker.OpenRequest{Client: client.Name, Config: config}
	if _, err := p.request(worker.Request{Open: open}, 0); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (l launcher) program(client worker.Client) (string, error) {
	if client.Name != worker.Released {
		return os.Executable()
	}
	// Do not fall back to the current program. It contains the current slotmesh, so the results would not be those of
	// the release.
	if l.releasedProgram == "" {
		return "", errors.New("the released commit has not been built")
	}
	return l.releasedProgram, nil
}

// request sends a request to the worker and waits for the response. The parameter `expected` says how long the request
// should take. After an error the caller must close the process, because the worker may have ended.
func (p *process) request(r worker.Request, expected time.Duration) (worker.Response, error) {
	timeout := time.AfterFunc(expected+extraTime, func() { _ = p.cmd.Process.Kill() })
	var response worker.Response
	err := json.NewEncoder(p.in).Encode(r)
	if err == nil {
		err = p.out.Decode(&response)
	}
	switch {
	case err != nil && !timeout.Stop():
		err = errors.New("no answer in time")
	case err != nil:
		err = fmt.Errorf("its process ended: %w", err)
	case response.Error != "":
		err = errors.New(response.Error)
	}
	timeout.Stop()
	if err != nil {
		err = fmt.Errorf("%s: %w", p.client, err)
	}
	return response, err
}

// measure asks the worker to run one measurement, and returns the result.
func (p *process) measure(r worker.MeasureRequest) (worker.Sample, error) {
	response, err := p.request(worker.Request{Measure: &r}, r.Ramp+r.Window)
	if err != nil {
		return worker.Sample{}, err
	}
	return *response.Sample, nil
}

// close tells the worker to exit, and waits until it has exited.
func (p *process) close() {
	_ = p.in.Close() // the worker exits when its standard input ends
	timeout := time.AfterFunc(5*time.Second, func() { _ = p.cmd.Process.Kill() })
	_ = p.cmd.Wait() // the exit code does not matter any more
	timeout.Stop()
}
