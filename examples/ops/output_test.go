package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSlowPlanningIsNotSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var stderr strings.Builder
		stop := reportPlanning(&stderr)
		time.Sleep(12 * time.Second)
		stop()
		time.Sleep(time.Minute)
		require.Equal(t, 2, strings.Count(stderr.String(), "making the plan"))
	})
}
