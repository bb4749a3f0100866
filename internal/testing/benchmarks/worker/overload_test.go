package worker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestArrivalsCatchUpAfterDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, n := time.Now(), 0
		for range Arrivals(100) {
			if time.Since(start) >= time.Second {
				break
			}
			if n++; n == 10 {
				time.Sleep(300 * time.Millisecond)
			}
		}
		require.Equal(t, 100, n)
	})
}

func TestLateAndFailedCallsAreNotInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		oneInThree := calls{3, func(_ context.Context, i int) error {
			switch i {
			case 0:
				time.Sleep(OverloadDeadline - time.Millisecond)
			case 1:
				time.Sleep(OverloadDeadline + time.Millisecond)
			default:
				return errors.New("rejected")
			}
			return nil
		}}
		s := oneInThree.measureArrivals(300, MeasureRequest{Ramp: time.Second, Window: time.Second})
		require.InDelta(t, 100, s.PerSec, 1)
		require.InDelta(t, 100, s.LatePerSec, 1)
		time.Sleep(time.Second) // let the last calls end
	})
}
