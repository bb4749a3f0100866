package realcluster

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// process is a redis-server process. It may already have ended.
type process struct {
	cmd   *exec.Cmd
	ended chan struct{} // closed after the process has ended; cmd.ProcessState is valid from then on
}

// startProcess starts the binary in dir. The output is appended to logPath.
func startProcess(s *spawner, binary, dir, logPath string, args []string) (*process, error) {
	log, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()

	cmd := exec.Command(binary, args...)
	cmd.Dir = dir
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = dieWithParent()
	if err := s.start(cmd); err != nil {
		return nil, err
	}
	p := &process{cmd: cmd, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		_ = cmd.Wait() // the error is not needed, because cmd.ProcessState has the result
	}()
	return p, nil
}

func (p *process) pid() int { return p.cmd.Process.Pid }

func (p *process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// kill kills the process, unless it has already ended, and waits until it has ended.
func (p *process) kill() error {
	if err := p.cmd.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-p.ended
	return nil
}

// terminate sends SIGTERM and waits until the process has ended.
func (p *process) terminate(ctx context.Context) error {
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-p.ended:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (p *process) stop() error { return stopProcess(p.cmd.Process) }
func (p *process) cont() error { return continueProcess(p.cmd.Process) }

// removeFiles removes the directory of killed servers. A process that a server has forked for a snapshot outlives it,
// and can still create its file there.
func removeFiles(dir string) error {
	for end := time.Now().Add(time.Minute); ; {
		if err := os.RemoveAll(dir); !errors.Is(err, syscall.ENOTEMPTY) || time.Now().After(end) {
			return err
		}
	}
}
