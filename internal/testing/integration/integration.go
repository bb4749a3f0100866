// Package integration tells tests whether they were built with the tag "integration".
//
//	go test ./...                      needs only Go, and runs the same tests on every machine
//	go test -tags integration ./...    adds the integration tests, and fails without a redis-server
//
// CONTRIBUTING.md says which tests need the tag. If a file has only such tests, give it the build constraint, which also
// saves its compilation. Otherwise call [Require]. Package realcluster calls Require itself.
package integration

import (
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
)

// Enabled reports whether this program was built with the tag.
//
// It reads the build information. With a constant that depends on the tag, go would compile the harness and all
// scenarios once with the tag and once without it.
func Enabled() bool { return builtWith("-tags", "integration") }

func builtWith(flag, value string) bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == flag && slices.Contains(strings.Split(s.Value, ","), value)
	})
}

// Require skips the test unless it was built with the tag.
func Require(tb testing.TB) {
	tb.Helper()
	if !Enabled() {
		tb.Skip("an integration test: run it with go test -tags integration")
	}
}

// Size returns full with the tag, and small without it. Use it for the number of rounds or callers of a slow test,
// whose assertions must hold for both sizes.
//
// The race detector is slow with many goroutines, so it gets the small size unless SLOTMESH_RACE is "all".
func Size[T any](small, full T) T {
	if Enabled() && (!builtWith("-race", "true") || os.Getenv("SLOTMESH_RACE") == "all") {
		return full
	}
	return small
}
