//go:build integration

package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/slotmesh/slotmesh/internal/testing/realcluster"
)

func TestProgramOnEmbeddedCluster(t *testing.T) {
	t.Setenv("ADDRS", "")
	requireService(t)
}

func TestProgramOnOnePlainServer(t *testing.T) {
	server := realcluster.Start(t, realcluster.Config{Standalone: true, Password: "secret"})
	t.Setenv("ADDRS", "redis://:secret@"+server.Addrs()[0])
	requireService(t)
}

var urlPattern = regexp.MustCompile(`http://127\.0\.0\.1:\d+`)

// requireService starts the program, uses its HTTP service, and then interrupts the program.
func requireService(t *testing.T) {
	ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
	defer interrupt()
	var errs bytes.Buffer
	printed, stdout := io.Pipe()
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, []string{"-listen", "127.0.0.1:0", "-deadline", "10s", "-limit", "2"}, stdout, &errs)
		stdout.Close()
	}()
	url := ""
	for lines := bufio.NewScanner(printed); url == "" && lines.Scan(); {
		url = urlPattern.FindString(lines.Text())
	}
	go func() { _, _ = io.Copy(io.Discard, printed) }()
	if url == "" {
		require.FailNow(t, "the program ended", "with %d: %s", <-code, &errs)
	}

	caller := &caller{t: t, url: url}
	require.Equal(t, http.StatusOK, caller.status("GET", "/readyz"))
	response, _ := caller.send("PUT", "/pages/home", "Welcome!")
	require.Equal(t, http.StatusNoContent, response.StatusCode)
	_, text := caller.send("GET", "/pages?name=home&name=news", "")
	require.JSONEq(t, `{"pages":{"home":"Welcome!"},"missing":["news"]}`, text)
	require.Equal(t, http.StatusTooManyRequests, caller.status("GET", "/pages?name=home"))

	interrupt()
	require.Equal(t, 0, <-code, &errs)
	require.NotContains(t, errs.String(), "secret")
	_, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
}

func TestBadArguments(t *testing.T) {
	t.Setenv("ADDRS", "")
	down := realcluster.RefusedAddr()
	for args, want := range map[string]struct {
		code int
		text string
	}{
		"-x":                             {2, "-x"},
		"127.0.0.1:1":                    {2, "127.0.0.1:1"},
		"-deadline 0s":                   {2, "-deadline 0s"},
		"-drain -1s":                     {2, "-drain -1s"},
		"-limit 0":                       {2, "-limit 0"},
		"-listen 127.0.0.1:x":            {1, "-listen"},
		"-addrs " + down:                 {1, down},
		"-addrs localhost":               {1, "localhost"},
		"-addrs redis://:secret@" + down: {1, down},
		"-addrs redis://:secret@" + down + "?nonsense=1": {1, "nonsense"},
	} {
		t.Run(args, func(t *testing.T) {
			var out, errs bytes.Buffer
			require.Equal(t, want.code, run(t.Context(), append(strings.Fields("-listen 127.0.0.1:0"), strings.Fields(args)...), &out, &errs))
			require.Contains(t, errs.String(), want.text)
			require.NotContains(t, errs.String(), "secret")
			require.Empty(t, out.String())
		})
	}
}

func TestUsageShowsNoPasswordFromTheEnvironment(t *testing.T) {
	t.Setenv("ADDRS", "redis://:secret@127.0.0.1:1")
	var out, errs bytes.Buffer
	require.Equal(t, 0, run(t.Context(), []string{"-h"}, &out, &errs))
	require.Contains(t, errs.String(), "ADDRS")
	require.NotContains(t, errs.String(), "secret")
}
