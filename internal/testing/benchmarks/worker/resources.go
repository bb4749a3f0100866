package worker

import (
	"errors"
	"fmt"
	"os"
	"runtime/pprof"
	"strings"
)

// peakMemory returns the highest resident memory of this process in bytes, or 0 on systems other than Linux. It
// does not use getrusage, which can report a peak that was inherited from the parent process.
func peakMemory() float64 {
	status, _ := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	var kilobytes float64
	_, _ = fmt.Sscan(rest, &kilobytes)
	return kilobytes * 1024
}

// WithProfile records a CPU profile while f runs, and writes it to path. If path is empty, it only calls f.
func WithProfile(path string, f func() error) (err error) {
	if path == "" {
		return f()
	}
	file, err := os.Create(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if err := pprof.StartCPUProfile(file); err != nil {
		return err
	}
	defer pprof.StopCPUProfile()
	return f()
}
