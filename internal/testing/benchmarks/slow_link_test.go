package main

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSlowLinkCarriesHundredMegabitsPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &newSlowLink(100).in
		d.reserve(50e6 / 8)
		require.Equal(t, time.Second-linkBurst, d.reserve(50e6/8))
	})
}
