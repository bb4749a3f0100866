package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/clients"
	"github.com/slotmesh/slotmesh/internal/testing/benchmarks/worker"
)

// A launcher starts worker processes.
type launcher struct {
	// programs has the path of the executable for each commit of slotmesh. The workers of all other clients use the
	// current executable.
	programs map[string]string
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

// start starts a worker and connects its client. See startProcess for ownCore.
func (l launcher) start(ctx context.Context, client worker.Client, config clients.Config, ownCore bool) (*process, error) {
	open, program := &worker.OpenRequest{Client: client.Name, Config: config}, l.programs[client.Commit]
	if client.Commit != "" && program == "" { // the current program would measure the working tree
		return nil, fmt.Errorf("commit %s has not been built", client.Commit)
	}
	if client.Commit != "" || client.Name == worker.Self.Name {
		open.Client = worker.Slotmesh
	}
	p, err := startProcess(ctx, client.Name, program, ownCore)
	if err != nil {
		return nil, err
	}
	if _, err := p.request(worker.Request{Open: open}, 0); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

// startProcess starts a worker, which is killed when ctx ends. An empty program means the current executable. With
// ownCore, the worker has GOMAXPROCS=1 and runs on the core for the clients of services, if there is one.
func startProcess(ctx context.Context, name, program string, ownCore bool) (_ *process, err error) {
	if program == "" {
		if program, err = os.Executable(); err != nil {
			return nil, err
		}
	}
	cmd := exec.CommandContext(ctx, program)
	cmd.Env = append(os.Environ(), worker.Env+"=1")
	if ownCore {
		cmd.Env = append(cmd.Env, "GOMAXPROCS=1")
	}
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
	p := &process{name, cmd, in, json.NewDecoder(out)}
	if core, _ := serviceCores(); ownCore && core != nil {
		if err := pin(cmd.Process.Pid, core); err != nil {
			p.close()
			return nil, err
		}
	}
	return p, nil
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
	return p.sample(worker.Request{Measure: &r}, r.Ramp+r.Window, r.Cell.IsService())
}

// sample sends a request whose response is a sample. If the worker has its own core, it adds how busy the others were.
func (p *process) sample(r worker.Request, expected time.Duration, ownCore bool) (worker.Sample, error) {
	_, cores := serviceCores()
	start, idle := time.Now(), idleTime(cores)
	response, err := p.request(r, expected)
	if err != nil {
		return worker.Sample{}, err
	}
	if ownCore && cores != nil {
		response.Sample.ServersBusy = max(0, 1-float64(idleTime(cores)-idle)/float64(time.Since(start)))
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
