package conn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestNextStepOfTheMarkers(t *testing.T) {
	events := []markerEvent{markerDue, riskyMarkerDue, pingRefused, markerRefused, markerIgnored}
	for state, steps := range map[markerState][]markerStep{
		untried: {sendMarker, runProbe, sendMarker, runProbe, runProbe},
		probing: {awaitProbe, awaitProbe, awaitProbe, awaitProbe, awaitProbe},
		probed:  {sendMarker, sendMarker, sendMarker, closeConn, closeConn},
		working: {sendMarker, sendMarker, sendMarker, runProbe, closeConn},
	} {
		for i, e := range events {
			require.Equal(t, steps[i], state.next(e), "state %d, event %d", state, e)
		}
	}
}

func TestBusyConnectionGetsAMarkerEachSecondBehindARequest(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.keepBusy()
		require.Empty(k.t, k.sentMarkers())
		a := k.echo("a")
		require.Equal(k.t, "ECHO", (<-k.requests)[0])
		quote := k.marker("ping")
		k.reply(bulk("a"))
		a.requireReply(k.t, bulk("a"))

		time.Sleep(time.Second)
		b := k.echo("b")
		require.Empty(k.t, k.sentMarkers(), "the last one is still on its way")
		k.reply(quote + bulk("b"))
		b.requireReply(k.t, bulk("b"))

		time.Sleep(time.Second)
		k.echo("c")
		require.Empty(k.t, k.sentMarkers(), "the connection was idle")
		time.Sleep(time.Second)
		k.echo("d")
		k.marker("ping")
	})
}

func TestBlockingCallBringsNoMarker(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.keepBusy()
		x := batch("a")
		x.Block = time.Second
		k.submit(x)
		require.Empty(k.t, k.sentMarkers())
	})
}

func TestNoMarkerIsSentBeforeReadyOrAfterCloseWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, p := connect(t, Options{Markers: new(MarkerSupport)})
		a := submitAndWait(t, c, batch("a"))
		p.Reply(unusualError)
		a.requireReply(t, unusualError)
	})
	withChecked(t, Options{}, func(k *checked) {
		a := k.echo("a")
		k.CloseWrite()
		k.reply(unusualError)
		a.requireReply(k.t, unusualError)
	})
}

func TestOneMarkerCoversSeveralErrors(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.echo("a")
		k.echo("b")
		k.reply(unusualError, unusualError)
		k.marker("ping")
		k.echo("c")
		k.echo("d")
		require.Empty(k.t, k.sentMarkers(), "markers that have never worked earn no credit")
	})
}

func TestFrequentErrorsSendMarkersAhead(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.makeWorking()
		k.fail()
		k.reply(k.marker("ping"))
		k.echo("a")
		require.Empty(k.t, k.sentMarkers(), "the errors were too far apart")

		k.reply(unusualError) // earns two markers
		k.reply(k.marker("ping"))
		private := batch("private")
		submitAndWait(k.t, k.Conn, private)
		require.Empty(k.t, k.sentMarkers(), "only shared batches count")
		k.reply(bulk("private"))
		var sent []int
		for range 6 {
			k.echo("a")
			sent = append(sent, len(k.sentMarkers()))
		}
		require.Equal(k.t, []int{1, 0, 1, 0, 0, 0}, sent)
	})
}

func TestRefusedPingIsFollowedByHello(t *testing.T) {
	for refusal, next := range map[string]string{loadingError: "ping", pingDenied: "hello"} {
		withChecked(t, Options{}, func(k *checked) {
			a := k.fail()
			k.marker("ping")
			k.reply(refusal)
			k.marker("hello")
			k.reply(quotingOnlyHello([]string{"hello", "3", k.markers[1]}))
			a.requireReply(k.t, unusualError)

			k.reopen()
			k.fail()
			k.marker(next)
			time.Sleep(KnowledgeLasts)
			k.reopen()
			k.fail()
			k.marker("ping")
		})
	}
}

func TestOnlyAStrangeReplyToTheMarkerOfEachSecondWithholdsReplies(t *testing.T) {
	for reply, withholds := range map[string]bool{pong: false, loadingError: false, "+surplus\r\n": true} {
		withChecked(t, Options{}, func(k *checked) {
			k.keepBusy()
			k.echo("a")
			b := k.echo("b")
			k.reply(bulk("a") + reply + bulk("b"))
			require.Equal(k.t, withholds, len(b.err) == 0, "%q", reply)
		})
	}
}

// failMarker lets the marker for an unusual error get the given reply.
func (k *checked) failMarker(reply string) *waitingCaller {
	k.t.Helper()
	a := k.fail()
	k.marker("ping")
	k.reply(reply)
	a.requireStillWaits(k.t)
	return a
}

func TestPeerThatQuotesNoTokenIsNotCheckedForAWhile(t *testing.T) {
	for reply, requests := range map[string]int{pong: 1, "-ERR not implemented\r\n": 2} {
		withChecked(t, Options{}, func(k *checked) {
			a := k.failMarker(reply)
			require.Equal(k.t, requests, k.answerProbe(always(reply)))
			a.requireReply(k.t, unusualError)
			k.fail().requireReply(k.t, unusualError)
			k.keepBusy()
			k.fail().requireReply(k.t, unusualError)
			require.Empty(k.t, k.sentMarkers())

			time.Sleep(KnowledgeLasts)
			a = k.failMarker(reply)
			k.refuseProbe("refused")
			a.requireReply(k.t, unusualError) // the last result stands
		})
	}
}

func TestWorkingConnectionIsCheckedWhateverItsNodeHasShownSince(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.makeWorking()
		k.opts.Markers.learn(noMarker)
		k.fail()
		k.marker("ping")
	})
}

func TestMarkerMustWorkIfItDoesOnANewConnection(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		a := k.failMarker("+surplus\r\n")
		require.Equal(k.t, 1, k.answerProbe(quoting))
		k.marker("ping")
		k.reply("+surplus\r\n")
		k.requireDesync(a)
	})
	withChecked(t, Options{}, func(k *checked) {
		k.makeWorking()
		a := k.failMarker("-ERR renamed\r\n")
		k.answerProbe(quotingOnlyHello)
		k.marker("hello")
		k.reply(quotingOnlyHello([]string{"hello", "3", k.markers[2]}))
		a.requireReply(k.t, unusualError)
	})
}

func TestWithheldRepliesFailIfNothingExplainsTheFailedMarker(t *testing.T) {
	for name, endProbe := range map[string]func(*checked){
		"refused":          func(k *checked) { k.refuseProbe("HELLO: ") },
		"closed":           func(k *checked) { k.answerProbe(always("")) },
		"markers did work": func(k *checked) { k.opts.Markers.learn(pingMarker); k.refuseProbe("refused") },
	} {
		t.Run(name, func(t *testing.T) {
			withChecked(t, Options{}, func(k *checked) {
				a := k.failMarker("+surplus\r\n")
				endProbe(k)
				require.ErrorContains(k.t, <-a.err, "could not be checked")
				require.Zero(k.t, a.x.Answered())
			})
		})
	}
}

func TestErrorThatEvenALoginGetsIsNoDesync(t *testing.T) {
	for probeErr, explains := range map[string]bool{"HELLO: LOADING Redis is loading the dataset in memory": true, "refused": false} {
		withChecked(t, Options{}, func(k *checked) {
			a := k.failMarker(loadingError)
			k.marker("hello")
			k.reply(loadingError)
			k.refuseProbe(probeErr)
			require.Equal(k.t, explains, <-a.err == nil)
			require.Equal(k.t, unknownMarker, k.opts.Markers.kind())
		})
	}
}

func TestFailedProbeClosesNoConnectionThatWithholdsNothing(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.keepBusy()
		k.echo("a")
		k.reply(bulk("a") + pong)
		k.refuseProbe("refused")
		k.requireOpen()
	})
}

func TestStrictProxySeesOnlyAProbeAndOnlyAfterAnError(t *testing.T) {
	withChecked(t, Options{StrictProxy: true}, func(k *checked) {
		k.keepBusy()
		k.keepBusy()
		require.Empty(k.t, k.probes)
		a, b := k.fail(), k.echo("b", "c")
		k.reply(unusualError)
		k.Retire()
		k.answerProbe(always(""))
		a.requireReply(k.t, unusualError)
		k.reply(bulk("c"))
		require.NoError(k.t, <-b.err)
		require.Empty(k.t, k.sentMarkers())
	})
}

func TestRetiredConnectionClosesWhenAProbeHasFreedItsReplies(t *testing.T) {
	withChecked(t, Options{StrictProxy: true}, func(k *checked) {
		a, b := k.fail(), k.echo("b")
		k.reply(bulk("b"))
		b.requireStillWaits(k.t)
		k.Retire()
		k.answerProbe(always(""))
		a.requireReply(k.t, unusualError)
		require.ErrorIs(k.t, k.Err(), ErrClosed)
	})
}

func TestBatchOfACallerThatLeftDuringAProbeIsNotKept(t *testing.T) {
	withChecked(t, Options{StrictProxy: true}, func(k *checked) {
		x := batch("a", "b")
		ctx, cancel := context.WithCancel(k.t.Context())
		over := doInBackground(ctx, k.Conn, x)
		synctest.Wait()
		k.reply(unusualError, "+b")
		cancel()
		<-over
		k.answerProbe(always(""))
		require.Zero(k.t, x.Answered())
		require.True(k.t, x.doubted)
		k.reply("\r\n")
		require.Zero(k.t, k.Unanswered())
	})
}

func TestServerWithTheSettingsOfAStrictProxyIsProbedOnce(t *testing.T) {
	withChecked(t, Options{StrictProxy: true}, func(k *checked) {
		k.fail()
		k.answerProbe(quoting)
		k.marker("ping")
		k.reopen()
		k.keepBusy()
		k.echo("a")
		k.marker("ping")
		k.reply(bulk("a") + pong) // a failed marker is a reason for a probe too
		k.answerProbe(quoting)
	})
}

func TestProbeThatShowsNothingLeavesTheCheckOn(t *testing.T) {
	for name, endProbe := range map[string]func(*checked){
		"refused": func(k *checked) { k.refuseProbe("refused") },
		"silent":  func(k *checked) { k.answerProbe(nil); time.Sleep(2 * time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			withChecked(t, Options{StrictProxy: true}, func(k *checked) {
				a := k.fail()
				endProbe(k)
				a.requireStillWaits(k.t)
				k.reply(k.marker("ping"))
				a.requireReply(k.t, unusualError)
			})
		})
	}
}

func TestProbeOfAClosedConnectionShowsNothing(t *testing.T) {
	withChecked(t, Options{StrictProxy: true}, func(k *checked) {
		k.fail()
		k.answerProbe(nil)
		k.Close()
		require.Equal(k.t, unknownMarker, k.opts.Markers.kind())
		require.Zero(k.t, k.Unanswered())
	})
}

func TestProbeIsIgnoredOnceAnEarlierMarkerHasWorked(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.makeWorking()
		a := k.fail()
		k.marker("ping")
		k.mu.Lock()
		k.mark() // as a nudge does
		k.mu.Unlock()
		k.reply("-ERR unavailable\r\n" + k.marker("ping"))
		a.requireReply(k.t, unusualError)
		k.answerProbe(quoting)
		require.Empty(k.t, k.sentMarkers())
	})
}

func TestOnlyACloseAtTheFirstMarkerMakesTheNextOneRisky(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*checked)
		risky  bool
	}{
		"at the first marker":  {func(k *checked) { k.fail() }, true},
		"without a marker":     {func(*checked) {}, false},
		"at a later marker":    {func(k *checked) { k.makeWorking(); k.fail() }, false},
		"closed by the client": {func(k *checked) { k.fail(); k.Close() }, false},
	} {
		t.Run(name, func(t *testing.T) {
			withChecked(t, Options{}, func(k *checked) {
				c.before(k)
				_ = k.peer.Close()
				synctest.Wait()
				k.reopen()
				k.keepBusy()
				k.echo("a")
				require.Equal(k.t, c.risky, len(k.sentMarkers()) == 0)
				require.Equal(k.t, c.risky, len(k.probes) == 1)
			})
		})
	}
}

func TestMarkerAheadIsNotFollowedByAnotherOne(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.makeWorking()
		for range 2 {
			k.fail()
			k.reply(k.marker("ping"))
		}
		k.echo("a")
		k.marker("ping")
		k.reply(bulk("a"), loadingError)
		k.marker("hello")
	})
}

func TestErrorThatQuotesTheTokenIsAMarker(t *testing.T) {
	withChecked(t, Options{StrictProxy: true}, func(k *checked) {
		k.fail()
		require.Equal(k.t, 1, k.answerProbe(func(args []string) string { return "-ERR unknown command, with args: " + args[1] + "\r\n" }))
		k.marker("ping")
	})
}

func TestNudgeIsAMarker(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.echo("a")
		lost := k.echo("b")
		k.reply(bulk("a"))
		time.Sleep(2 * LateAfter)
		k.reply(k.marker("ping"))
		k.requireDesync(lost)
	})
}

func TestTokenOfAFailedMarkerReachesNoCaller(t *testing.T) {
	withChecked(t, Options{}, func(k *checked) {
		k.keepBusy()
		k.echo("a")
		b := k.echo("b")
		k.reply(bulk("a")+pong, k.marker("ping"))
		k.requireDesync(b)
	})
}
