package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// readTimeout limits the time to receive a request.
	readTimeout = 10 * time.Second
	// shutdownTimeout limits the time to finish the running requests. This timeout plus the -drain delay should stay
	// below 30 s, because by default Kubernetes kills a process 30 s after SIGTERM.
	shutdownTimeout = 20 * time.Second
)

// serve handles requests until ctx ends. Then it shuts down in an order that loses no request:
//
//  1. The readiness check starts to fail, so that load balancers select other instances.
//  2. After the delay given by `drain`, the listener closes.
//  3. The cluster client closes last, because the running requests need it.
func serve(ctx context.Context, listener net.Listener, s *service, drain time.Duration) error {
	server := &http.Server{
		Handler:           s.handler(),
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       readTimeout,
		WriteTimeout:      readTimeout + s.deadline + 10*time.Second, // this timeout starts before the request's body is read, so it includes readTimeout
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          slog.NewLogLogger(s.log.Handler(), slog.LevelWarn),
	}
	subscription := s.pages.subscribe(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	background.Go(func() { s.pages.invalidate(subscription) })
	defer background.Wait()
	defer subscription.Close()

	failed := make(chan error, 1)
	go func() { failed <- server.Serve(listener) }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}

	s.log.Info("shutting down")
	s.draining.Store(true)
	server.SetKeepAlivesEnabled(false) // make callers reconnect, so that load balancers send them to other instances
	time.Sleep(drain)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	err := server.Shutdown(ctx)
	if err != nil {
		err = fmt.Errorf("some requests did not end within %v: %w", shutdownTimeout, errors.Join(err, server.Close()))
	}
	return errors.Join(err, s.client.Drain(ctx))
}
