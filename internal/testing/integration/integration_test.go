//go:build integration

package integration

import "testing"

func TestTagIsDetected(t *testing.T) {
	if !Enabled() {
		t.Fatal("the build information lacks the tag, so all tests that call Require are skipped")
	}
}
