//go:build integration

package clustertest_test

import (
	"os"
	"testing"

	"github.com/redis/go-redis/v9/logging"
)

// These tests kill nodes on purpose. TestMain disables the log of go-redis, because the log
// would contain many expected errors.
func TestMain(m *testing.M) {
	logging.Disable()
	os.Exit(m.Run())
}
