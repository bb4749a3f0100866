package realcluster

import (
	"os/exec"
	"runtime"
)

// spawner starts processes from a dedicated OS thread, which runs until spawner.stop is called.
//
// With Pdeathsig, Linux kills a child as soon as its parent thread ends. An ordinary thread is not a safe parent,
// because the Go runtime may end it at any time.
//
// No other goroutine ever uses the dedicated thread. So a job may change the thread's properties, such as its network
// namespace.
type spawner struct {
	jobs    chan func()
	stopped chan struct{}
}

func newSpawner() *spawner {
	s := &spawner{jobs: make(chan func()), stopped: make(chan struct{})}
	go s.run()
	return s
}

func (s *spawner) run() {
	defer close(s.stopped)
	runtime.LockOSThread() // Never unlock the thread, so that it ends together with the goroutine.
	for job := range s.jobs {
		job()
	}
}

func (s *spawner) start(cmd *exec.Cmd) error { return s.do(cmd.Start) }

// do runs the function `job` on the thread of the spawner.
func (s *spawner) do(job func() error) error {
	result := make(chan error, 1)
	s.jobs <- func() { result <- job() }
	return <-result
}

// stop ends the thread. Call it only after all processes of the spawner have ended. A stopped spawner must not be
// used to start processes.
func (s *spawner) stop() {
	close(s.jobs)
	<-s.stopped
}
