// Refnode runs one embedded node as a program. It takes the arguments of redis-server in cluster mode:
//
//	refnode [redis.conf | -] [--option value]...
//	refnode --port 7000 --dir node0 --cluster-node-timeout 2000
//
// The node keeps nodes.conf in its directory, but it never writes its keys to disk. It listens on 127.0.0.1 unless the
// option bind names another address. SIGTERM, SIGINT and SHUTDOWN end it after its replicas have caught up.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/slotmesh/slotmesh/internal/refnode"
	"github.com/slotmesh/slotmesh/internal/refnode/view"
	"github.com/slotmesh/slotmesh/internal/shared/errno"
)

// answers maps flags such as --version to the text that the program prints for them. Scripts that start a server parse
// the version text.
var answers = map[string]string{
	"--version": "Redis server v=7.0.15 (imitated by the refnode of slotmesh)",
	"--help":    "Usage: refnode [redis.conf | -] [--option value]...",
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends the program at once
	if err := run(ctx, os.Args[1:], os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "refnode:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, stdin io.Reader, out io.Writer) error {
	if len(args) == 1 && answers[args[0]] != "" {
		_, err := fmt.Fprintln(out, answers[args[0]])
		return err
	}
	o, err := parseOptions(args, stdin)
	if err != nil {
		return err
	}
	if o.own["logfile"] != "" {
		file, err := os.OpenFile(o.path("logfile"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
		if err != nil {
			return fmt.Errorf("option logfile: %w", err)
		}
		defer func() { _ = file.Close() }()
		out = file
	}
	cfg, err := o.nodeConfig()
	if err != nil {
		return err
	}
	lock, err := lockView(o.path("cluster-config-file"))
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	if err := keepView(&cfg, o.path("cluster-config-file")); err != nil {
		return err
	}
	return serve(ctx, cfg, log.New(out, fmt.Sprint(os.Getpid(), ": "), log.LstdFlags|log.Lmicroseconds))
}

func serve(ctx context.Context, cfg refnode.Config, logger *log.Logger) error {
	running, end := context.WithCancelCause(context.Background())
	defer end(nil)
	cfg.OnShutdown = end
	cfg.Bus.OnEvent = func(text string) { logger.Print("This node ", text) }
	node, err := refnode.Start(ctx, cfg)
	if errno.Is(err, syscall.EADDRINUSE) {
		logger.Print("Address already in use") // scripts that start redis-server look for this text
	}
	if err != nil {
		return err
	}
	defer func() { _ = node.Close() }()
	if node.Change(func(*view.View) {}) == nil && running.Err() == nil { // an empty Change makes the node write nodes.conf
		logger.Print("Ready to accept connections on ", node.Addr())
	}
	defer context.AfterFunc(ctx, node.Shutdown)()
	<-running.Done()
	if err := context.Cause(running); err != context.Canceled {
		return err
	}
	logger.Print("The node has shut down")
	return nil
}

// lockView takes a file lock, so that two processes cannot share one nodes.conf and thus one node ID. It locks a
// separate file, not nodes.conf itself. Each change replaces nodes.conf with a new file, so a lock on nodes.conf would
// be lost.
func lockView(path string) (io.Closer, error) {
	file, err := os.Create(path + ".lock")
	if err != nil {
		return nil, fmt.Errorf("option dir: %w", err)
	}
	if err := lockFile(file); err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("another node uses %s, so this one needs another --dir: %w", path, err)
	}
	return file, nil
}

// keepView configures the node to load its view of the cluster from the nodes.conf file at path, and to save each
// change to that file.
func keepView(cfg *refnode.Config, path string) error {
	cfg.Bus.Save = func(text string) error { return replaceFile(path, text) }
	text, err := os.ReadFile(path)
	if len(text) > 0 {
		cfg.View, err = view.ParseConfig(string(text))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("load %s (without this file the node starts with a new ID): %w", path, err)
	}
	if cfg.View != nil {
		me := cfg.View.Myself()
		me.Hostname, me.NoFailover = "", false // these two settings come from the options, not from nodes.conf
	}
	return nil
}

// replaceFile writes the file atomically: if the process is killed, the file has either its old or its new
// contents.
func replaceFile(path, text string) error {
	if err := os.WriteFile(path+".tmp", []byte(text), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}
