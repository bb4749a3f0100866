package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// localNodes is an admin.Provisioner for processes on this machine. Each node has a directory named after its port.
// The nodes are daemons, so they outlive this program, and a later run finds them by their PID files.
type localNodes struct {
	dir, server, config string
	tls                 bool // ops connects with TLS
}

const loopback = "127.0.0.1"

var errPortInUse = errors.New("the port is in use")

// failedStart matches the line that a daemon logs before it gives up.
var failedStart = regexp.MustCompile(`Failed to configure TLS.*|Failed listening on port.*|.*already in use`)

func (l *localNodes) path(port, name string) string { return filepath.Join(l.dir, "node-"+port, name) }

// Supply starts a node. It tries several ports, because a port may already be in use.
func (l *localNodes) Supply(ctx context.Context) (addr string, err error) {
	if err := os.MkdirAll(l.dir, 0o700); err != nil {
		return "", err
	}
	settings, err := readSettings(l.config)
	if err != nil {
		return "", err
	}
	host := cmp.Or(settings["cluster-announce-ip"], loopback)
	for range 5 {
		number := 8100 + 3*rand.N(600)
		port := strconv.Itoa(number)
		if err = l.start(ctx, host, port, l.portFlags(number, settings)); err == nil {
			return net.JoinHostPort(host, port), nil
		}
		if !errors.Is(err, errPortInUse) && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return "", fmt.Errorf("start %s: %w", l.server, err)
}

// readSettings returns the first argument of each directive in a configuration file. It does not follow includes.
func readSettings(name string) (map[string]string, error) {
	text, err := os.ReadFile(name)
	settings := map[string]string{}
	for line := range strings.Lines(strings.ToLower(string(text))) {
		if words := strings.Fields(line); len(words) > 1 {
			settings[words[0]] = strings.Trim(words[1], `"'`)
		}
	}
	return settings, err
}

// portFlags returns the flags for a node that ops reaches at the port `first`. The next port is that of the bus. If the
// nodes talk to each other with TLS and ops does not, or the other way round, they get a third port.
func (l *localNodes) portFlags(first int, settings map[string]string) []string {
	other := 0
	if (settings["tls-cluster"] == "yes") != l.tls || (settings["tls-replication"] == "yes") != l.tls {
		other = first + 2
	}
	flags := []string{"--cluster-port", strconv.Itoa(first + 1)}
	switch {
	case l.tls:
		return append(flags, "--tls-port", strconv.Itoa(first), "--port", strconv.Itoa(other))
	case other != 0:
		flags = append(flags, "--tls-port", strconv.Itoa(other))
	}
	return append(flags, "--port", strconv.Itoa(first))
}

func (l *localNodes) start(ctx context.Context, host, port string, portFlags []string) error {
	if err := os.Mkdir(l.path(port, ""), 0o700); err != nil {
		return err
	}
	if err := os.WriteFile(l.path(port, "host"), []byte(host), 0o600); err != nil {
		return err
	}
	args := append([]string{l.config, "--bind", host, "--cluster-enabled", "yes",
		"--dir", l.path(port, ""), "--daemonize", "yes", "--pidfile", "pid", "--logfile", "log"}, portFlags...)
	out, err := exec.CommandContext(ctx, l.server, args...).CombinedOutput()
	if err != nil {
		// Remove the directory only if the server has written nothing. A log file in it may explain the failure, or
		// may belong to a daemon that is already running.
		if _, err := os.Stat(l.path(port, "log")); err != nil {
			_ = os.Remove(l.path(port, "host"))
		}
		_ = os.Remove(l.path(port, ""))
		return fmt.Errorf("%w: %s", cmp.Or(ctx.Err(), err), out)
	}
	var text []byte
	if err := await(ctx, func() bool {
		text, _ = os.ReadFile(l.path(port, "log"))
		return bytes.Contains(text, []byte("Ready to accept")) || failedStart.Match(text)
	}); err != nil {
		return fmt.Errorf("see %s: %w", l.path(port, "log"), err)
	}
	if bytes.Contains(text, []byte("already in use")) {
		return errors.Join(fmt.Errorf("%w: %s", errPortInUse, port), os.RemoveAll(l.path(port, "")))
	}
	if !bytes.Contains(text, []byte("Ready to accept")) {
		return errors.Join(fmt.Errorf("%s: check the file of -config", failedStart.Find(text)), os.RemoveAll(l.path(port, "")))
	}
	return nil
}

func (l *localNodes) Supplied(context.Context) (addrs []string, err error) {
	files, err := fs.Glob(os.DirFS(l.dir), "node-*/pid")
	for _, file := range files {
		port := strings.TrimPrefix(path.Dir(file), "node-")
		host, _ := os.ReadFile(l.path(port, "host")) // earlier releases wrote no such file
		addrs = append(addrs, net.JoinHostPort(cmp.Or(string(host), loopback), port))
	}
	return addrs, err
}

func (l *localNodes) Release(ctx context.Context, addr string) error {
	_, port, _ := net.SplitHostPort(addr)
	text, err := os.ReadFile(l.path(port, "pid"))
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	if pid <= 1 {
		return cmp.Or(err, fmt.Errorf("%s has no process ID", l.path(port, "pid")))
	}
	process, err := os.FindProcess(pid)
	if err == nil {
		err = process.Signal(syscall.SIGTERM)
	}
	if err == nil { // the server deletes its PID file when it ends
		err = await(ctx, func() bool { _, err := os.Stat(l.path(port, "pid")); return err != nil })
	}
	if err != nil {
		return fmt.Errorf("stop %s: %w", addr, err)
	}
	// Retry the removal, because the exiting server may still be writing its log into the directory.
	return await(ctx, func() bool { return os.RemoveAll(l.path(port, "")) == nil })
}

func await(ctx context.Context, done func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for !done() && ctx.Err() == nil {
		time.Sleep(20 * time.Millisecond)
	}
	return ctx.Err()
}
