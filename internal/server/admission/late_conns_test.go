package admission_test

import (
	"testing"
	"time"

	"cartwheel/internal/server/admission"
)

// These tests cover what a node concludes from connections that have waited in the kernel.

// acceptInRounds accepts 200 connections per second, but only at the end of each round of 400 ms.
// One round is a pause, and many rounds are a saturated processor.
func (w *world) acceptInRounds(rounds int) {
	const round = 400 * ms
	for range rounds {
		time.Sleep(round)
		for age := round; age > admission.MaxConnAge; age -= 5 * ms {
			w.control.RefusesOldConn(age, false)
		}
	}
}

// Only a refusal lets a client keep its connection, and so ends the need for new ones.
func TestNodeWithoutTimeForConnectionsNeedsNoTrial(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offerInBackground(cheapPut.withTimeout(400*ms), 200, 4)
		time.Sleep(time.Second)
		w.setLatency(500 * ms)
		w.acceptInRounds(4)

		if w.control.Stats()[admission.Write].Refused == 0 {
			t.Error("no write was refused")
		}
	})
}

// The demand falls as if a program had exited, because its next requests wait in the kernel.
func TestOverloadThatMovesIntoTheKernelIsFound(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(put, capacity/2, 1)
		w.requests.Go(func() { w.acceptInRounds(8) })
		w.offer(put, 4*capacity, 1)
		w.offer(put, capacity/2, 1)

		if !w.control.IsOverloaded() {
			t.Error("the node is not overloaded")
		}
	})
}

func TestNodeThatAcceptsLateToleratesNoJump(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(cheapPut, 1000, 1)
		w.setLatency(500 * ms)
		w.requests.Go(func() { w.acceptInRounds(3) })
		w.offer(cheapPut, 1000, 6)
		waits := w.countWaits()
		after := w.offer(cheapPut, 1000, 1)
		w.requests.Wait()

		if waits == 0 {
			t.Error("no limit was tried")
		}
		after.wantAllServed(t, "after the trial", 500*ms)
	})
}

// A sixth of the clients give up on the slow link, so a false lack of CPU time would start refusals.
func TestPastTroubleIsNoLackOfCPUTime(t *testing.T) {
	nothing := func(*world) {}
	onePause := func(w *world) { w.acceptInRounds(1) }

	for name, c := range map[string]struct{ before, meanwhile func(*world) }{
		"two pauses": {nothing, func(w *world) {
			onePause(w)
			time.Sleep(time.Second)
			onePause(w)
		}},
		"rare late connections after a backlog": {func(w *world) {
			w.acceptInRounds(3)
			w.requests.Go(func() {
				for range 15 {
					time.Sleep(1400 * ms)
					w.control.RefusesOldConn(210*ms, false)
				}
			})
		}, nothing},
		"a pause during the probe of another lane": {func(w *world) {
			read := job{kind: admission.Read, cost: unitCost, timeout: time.Second}
			w.offer(read, capacity/2, 1)
			w.offer(read, 2*capacity, 4)
		}, onePause},
		"an earlier overload of handshakes": {func(w *world) {
			handshake := job{kind: admission.Connection, cost: unitCost, timeout: 500 * ms}
			w.offer(handshake, 50, 1)
			w.offer(handshake, 2*capacity, 2)
		}, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				offerWrites := func(seconds int) *tally {
					w.offerInBackground(cheapPut.withTimeout(300*ms), 40, seconds)
					return w.offer(cheapPut.withTimeout(2*time.Second), 200, seconds)
				}

				offerWrites(1)
				c.before(w)
				offerWrites(4)
				w.setLatency(500 * ms)
				offerWrites(1)
				w.requests.Go(func() { c.meanwhile(w) })
				patient := offerWrites(8)
				w.requests.Wait()

				patient.wantAllServed(t, "the patient program", time.Second)
			})
		})
	}
}
