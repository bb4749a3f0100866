// Package integration tells tests in which of the three tiers they run.
//
//	go test ./...                           quick: needs only Go, and runs the same tests on every machine
//	go test -tags integration ./...         CI: adds the integration tests, and fails without a redis-server
//	go test -tags integration,soak ./...    soak: full length and size, with new random seeds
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

// Enabled reports whether this program was built with the tag integration.
//
// It reads the build information. With a constant that depends on the tag, go would compile the harness and all
// scenarios once with the tag and once without it.
func Enabled() bool { return builtWith("-tags", "integration") }

// Soak reports whether tests should run at full length and size.
func Soak() bool { return builtWith("-tags", "soak") }

// Race reports whether this program was built with the race detector.
func Race() bool { return builtWith("-race", "true") }

func builtWith(flag, value string) bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool {
		return s.Key == flag && slices.Contains(strings.Split(s.Value, ","), value)
	})
}

// Require skips the test in the quick tier.
func Require(tb testing.TB) {
	tb.Helper()
	if !Enabled() {
		tb.Skip("an integration test: run it with go test -tags integration")
	}
}

// RequireSoak skips the test except in the soak.
func RequireSoak(tb testing.TB) {
	tb.Helper()
	if !Soak() {
		tb.Skip("a test of the soak: run it with go test -tags integration,soak")
	}
}

// SkipWithRace skips the test under the race detector. The test needs a name for which CI also runs it without the detector.
func SkipWithRace(tb testing.TB, reason string) {
	tb.Helper()
	if !strings.HasPrefix(tb.Name(), "TestSized_") {
		tb.Fatal("begin the name of this test with TestSized_, or CI may never run it")
	}
	if Race() {
		tb.Skip(reason + ": run the test without -race, as .ci/check integration does")
	}
}

// Lacks skips a test because the machine lacks something. In CI's tier it fails the test instead if the variable CI is set,
// so that no check passes there without running.
func Lacks(tb testing.TB, format string, args ...any) {
	tb.Helper()
	if Enabled() && os.Getenv("CI") != "" {
		tb.Fatalf(format, args...)
	}
	tb.Skipf(format, args...)
}

// ServerChosen reports whether SLOTMESH_SERVER names the server for this run.
func ServerChosen() bool { return os.Getenv("SLOTMESH_SERVER") != "" }

// RequireEmbedded skips a test on embedded nodes in a run for a chosen server, whose version makes no difference to it.
func RequireEmbedded(tb testing.TB) {
	tb.Helper()
	if ServerChosen() {
		tb.Skip("the test uses embedded nodes: run it without SLOTMESH_SERVER")
	}
}

// Size returns small in the quick tier, and otherwise full. Use it for the number of rounds or callers of a slow test,
// whose assertions must hold for both sizes.
//
// The race detector is slow with many goroutines, so it gets the small size too.
func Size[T any](small, full T) T {
	if Enabled() && !Race() {
		return full
	}
	return small
}
