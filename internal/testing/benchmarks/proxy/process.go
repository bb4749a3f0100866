package proxy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"
)

// variable is the environment variable that starts the program as a proxy. It holds a request as JSON.
const variable = "SLOTMESH_BENCHMARKS_PROXY"

type request struct {
	Nodes         []string
	Delay, Jitter time.Duration
}

// A Process is a Proxy in a process of its own, so that its CPU time does not count as that of a client.
type Process struct {
	Addrs map[string]string // node address -> proxy address
	cmd   *exec.Cmd
	input io.Closer
}

// StartProcess starts the current program again, as a proxy for the nodes. The program must begin with [ServeIfProcess].
func StartProcess(nodes []string, delay, jitter time.Duration) (*Process, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, err
	}
	text, err := json.Marshal(request{nodes, delay, jitter})
	if err != nil {
		return nil, err
	}
	p := &Process{cmd: exec.Command(program)}
	p.cmd.Env, p.cmd.Stderr = append(os.Environ(), variable+"="+string(text)), os.Stderr
	if p.input, err = p.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	output, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	if err := json.NewDecoder(output).Decode(&p.Addrs); err != nil {
		return nil, errors.Join(fmt.Errorf("read the addresses of the proxy: %w", err), p.Close())
	}
	return p, nil
}

// Close ends the process, and waits for that.
func (p *Process) Close() error { return errors.Join(p.input.Close(), p.cmd.Wait()) }

// ServeIfProcess returns at once, unless [StartProcess] has started this process. It then runs a proxy, and exits when its
// standard input ends. So the proxy cannot outlive its parent.
func ServeIfProcess() {
	text := os.Getenv(variable)
	if text == "" {
		return
	}
	signal.Ignore(os.Interrupt, syscall.SIGTERM) // the parent receives these signals too, and then closes the proxy
	if err := serve(text); err != nil {
		fmt.Fprintln(os.Stderr, "proxy:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

func serve(text string) error {
	var r request
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return err
	}
	p, err := Start(r.Nodes)
	if err != nil {
		return err
	}
	p.SetDelay(r.Delay, r.Jitter)
	if err = json.NewEncoder(os.Stdout).Encode(p.Addrs); err == nil {
		_, err = io.Copy(io.Discard, os.Stdin)
	}
	return errors.Join(err, p.Close())
}
