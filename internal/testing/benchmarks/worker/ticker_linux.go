package worker

import (
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A ticker paces calls with a timerfd. Go's timers cannot do that: an idle program sleeps for at least a millisecond,
// so calls would start in groups.
type ticker struct {
	file *os.File
	raw  syscall.RawConn
}

func newTicker(interval time.Duration) (*ticker, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	t := &ticker{file: os.NewFile(uintptr(fd), "timerfd")}
	every := unix.NsecToTimespec(interval.Nanoseconds())
	if err = unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Interval: every, Value: every}, nil); err == nil {
		t.raw, err = t.file.SyscallConn()
	}
	if err != nil {
		t.stop()
		return nil, err
	}
	return t, nil
}

// wait returns the number of ticks since its last call, at least 1. It reads with a raw system call, because an
// ordinary one wakes the runtime's monitor thread, and that CPU time would count as the client's.
func (t *ticker) wait() (int, error) {
	var ticks uint64
	err := t.raw.Read(func(fd uintptr) bool {
		_, _, errno := unix.RawSyscall(unix.SYS_READ, fd, uintptr(unsafe.Pointer(&ticks)), unsafe.Sizeof(ticks))
		return errno != unix.EAGAIN
	})
	return int(ticks), err
}

func (t *ticker) stop() { _ = t.file.Close() }
