package admin_test

import (
	"flag"
	"testing"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the tests on real servers mostly wait for server timers
	m.Run()
}
