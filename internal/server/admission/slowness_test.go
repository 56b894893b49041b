package admission_test

import (
	"testing"
	"time"

	"cartwheel/internal/server/admission"
)

// The machine of these tests is slow, but far from saturated. clustertest draws many more such cases.

var (
	query      = job{kind: admission.Scan, timeout: 5 * time.Second}
	cheapPut   = job{kind: admission.Write, timeout: 5 * time.Second}
	popularPut = job{kind: admission.Write, key: 1, cost: unitCost + 1, timeout: 5 * time.Second}
)

func (j job) slowerBy(extra time.Duration) job {
	j.extra = extra
	return j
}

func (j job) expiringAfter(timeout time.Duration) job {
	j.expires = true
	return j.withTimeout(timeout)
}

func (w *world) offerInBackground(j job, perSecond, seconds int) {
	w.requests.Go(func() { w.offer(j, perSecond, seconds) })
}

// slowDownGradually raises the latency by 100 ms per second, which looks like a slight overload.
func (w *world) slowDownGradually(from, to time.Duration) {
	w.setLatency(from)
	w.requests.Go(func() {
		for latency := from; latency <= to; latency += ms {
			w.setLatency(latency)
			time.Sleep(10 * ms)
		}
	})
}

func (w *world) countWaits() (waits uint64) {
	for _, stats := range w.control.Stats() {
		waits += stats.Waits
	}
	return waits
}

func (w *world) wantNoWaits(t *testing.T) {
	t.Helper()
	w.requests.Wait()
	if waits := w.countWaits(); waits > 0 {
		t.Errorf("%d requests have waited", waits)
	}
}

func TestLimitThatDoesNotHelpIsLifted(t *testing.T) {
	for name, c := range map[string]struct {
		job
		rate int
	}{
		"queries":       {query, 100},
		"a popular key": {popularPut, 100},
		"many keys":     {cheapPut, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				w.slowDownGradually(100*ms, 500*ms)
				w.offerInBackground(cheapPut, 250, 8)
				during := w.offer(c.job, c.rate, 6)
				waits := w.countWaits()
				after := w.offer(c.job, c.rate, 2)
				w.requests.Wait()

				during.wantAllServed(t, "during the change", 600*ms)
				after.wantAllServed(t, "after the change", 510*ms)
				if waits == 0 || w.countWaits() > waits || during.percentile(100) > 1400*ms {
					t.Errorf("%d and then %d requests have waited, and one took %v", waits, w.countWaits(), during.percentile(100))
				}
			})
		})
	}
}

// These clients leave the queue so soon that it never becomes old.
func TestLimitIsLiftedForImpatientClients(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.slowDownGradually(100*ms, 350*ms)
		w.offerInBackground(cheapPut, 250, 5)
		w.offer(query.withTimeout(400*ms), 100, 3)
		after := w.offer(query.withTimeout(400*ms), 100, 2)
		w.requests.Wait()

		after.wantAllServed(t, "after the change", 350*ms)
	})
}

func TestSuddenSlownessDelaysNothing(t *testing.T) {
	for _, timeout := range []time.Duration{5 * time.Second, 250 * ms} {
		runWorld(t, 0, func(t *testing.T, w *world) {
			w.setLatency(60 * ms)
			w.offerInBackground(query, 100, 6)
			w.offerInBackground(popularPut, 50, 6)
			w.offerInBackground(cheapPut.withTimeout(timeout), 1000, 6)
			time.Sleep(2 * time.Second)
			w.setLatency(600 * ms)

			w.wantNoWaits(t)
		})
	}
}

func TestSmallSlowdownDelaysNothing(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offerInBackground(query.slowerBy(200*ms), 25, 1)
		w.offer(cheapPut, 25, 1)
		w.offerInBackground(cheapPut.slowerBy(200*ms), 250, 4)
		w.startCrowd(query.slowerBy(480*ms), 100, 0, 4*time.Second)

		w.wantNoWaits(t)
	})
}

func TestWorkGivesWayOnlyIfItAndTheKeysAreSlow(t *testing.T) {
	for name, c := range map[string]struct {
		roundTrip, puts, firstQuery time.Duration
	}{
		"only the keys are slow":    {0, 300 * ms, 300 * ms},
		"only the queries are slow": {0, 0, 0},
		"the keys are distant":      {100 * ms, 300 * ms, 0},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, c.roundTrip, func(t *testing.T, w *world) {
				w.setLatency(0)
				w.offerInBackground(cheapPut, 25, 1)
				w.offer(query.slowerBy(c.firstQuery), 20, 1)
				time.Sleep(time.Second)
				w.offerInBackground(cheapPut.slowerBy(c.puts), 250, 4)
				w.startCrowd(query.slowerBy(300*ms), 50, 0, 4*time.Second)

				w.wantNoWaits(t)
			})
		})
	}
}

func TestBatchesAreCurbedOnlyWhileKeysAreSlow(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		want := func(isCurbed bool, when string) {
			w.control.Stats() // The window ends.
			if w.control.AreBatchesCurbed() != isCurbed {
				t.Errorf("%s: want curbed=%t", when, isCurbed)
			}
		}

		w.offer(cheapPut, 25, 1)
		w.offer(cheapPut.slowerBy(100*ms), 1, 1)
		want(false, "after one slow put")
		w.offer(cheapPut.slowerBy(200*ms), 250, 1)
		want(true, "beside slow puts")
		w.offer(cheapPut.slowerBy(4*time.Second), 1, 2)
		want(true, "while no put finishes")
		time.Sleep(5 * time.Second)
		want(false, "after the last put")
	})
}

// The requests that need a slow owner expire, which looks like an overload if they are nearly all.
func TestExpiringProgramRarelyDelaysOthers(t *testing.T) {
	for name, c := range map[string]struct {
		expiringRate, seconds int
		maxWaits              uint64
	}{
		"half of the requests": {100, 12, 0},
		"nearly all requests":  {1000, 12, 1000},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				w.offer(cheapPut, 100, 1)
				w.setLatency(200 * ms)
				w.offerInBackground(cheapPut.slowerBy(time.Second).expiringAfter(300*ms), c.expiringRate, c.seconds)
				patient := w.offer(cheapPut, 100, c.seconds)
				w.requests.Wait()

				patient.wantAllServed(t, "the patient program", 200*ms)
				if waits := w.countWaits(); waits > c.maxWaits {
					t.Errorf("%d requests have waited", waits)
				}
			})
		})
	}
}

func TestShortSeriesOfTimeoutsDelaysNothing(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offerInBackground(query.expiringAfter(400*ms), 50, 6)
		for _, latency := range []time.Duration{0, 0, 300 * ms, 300 * ms, 450 * ms, 300 * ms} {
			w.setLatency(latency)
			time.Sleep(500 * ms)
		}

		w.wantNoWaits(t)
	})
}

// The latency then falls, but not because of the limit.
func TestSlownessThatEndsDuringATrialRefusesNothing(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(cheapPut, 100, 1)
		w.setLatency(900 * ms)
		w.offerInBackground(cheapPut.withTimeout(800*ms), 200, 5)
		time.AfterFunc(2500*ms, func() { w.setLatency(50 * ms) })
		patient := w.offer(cheapPut, 20, 5)
		w.requests.Wait()

		patient.wantAllServed(t, "the patient program", time.Second)
		if w.countWaits() == 0 {
			t.Error("no limit was tried")
		}
	})
}

// The slow queries are a minority at first, but the baseline already includes them.
func TestChangingMixOfRequestsDelaysNothing(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(cheapPut, 25, 1)
		w.offerInBackground(cheapPut.slowerBy(300*ms), 250, 6)
		w.offerInBackground(query.slowerBy(300*ms), 10, 6)
		time.Sleep(time.Second)
		w.offer(query, 20, 2)
		w.startCrowd(query.slowerBy(300*ms), 100, 0, 2*time.Second)

		w.wantNoWaits(t)
	})
}

func TestSlownessThatEasesDuringATrialRefusesNothing(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		impatient := query.withTimeout(time.Second)
		w.offerInBackground(cheapPut, 25, 8)
		w.offerInBackground(impatient, 100, 6)
		time.Sleep(time.Second)
		for passed := time.Duration(0); passed < 2500*ms; passed += 10 * ms {
			w.setLatency(min(passed, 1200*ms))
			time.Sleep(10 * ms)
		}

		w.setLatency(200 * ms)
		time.Sleep(2500 * ms)
		after := w.offer(impatient, 100, 2)
		w.requests.Wait()

		after.wantAllServed(t, "after the change", 200*ms)
	})
}

func TestLoadThatResumesOnASlowerLinkIsNoBurst(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(cheapPut, 100, 1)
		time.Sleep(30 * time.Second)
		w.setLatency(500 * ms)
		w.offer(cheapPut, 1000, 2)

		w.wantNoWaits(t)
	})
}

// The queries that have survived a pause fill the reading, although the latest ones were quick.
func TestSlownessThatHasEndedStartsNoLimit(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offerInBackground(cheapPut, 25, 1)
		w.offer(query, 20, 1)
		w.offerInBackground(cheapPut.slowerBy(200*ms), 250, 4)
		w.schedule(2 * time.Second)
		w.offer(query.expiringAfter(time.Second), 40, 2)
		time.AfterFunc(260*ms, func() { w.setLatency(400 * ms) })
		w.offer(query, 25, 2)

		w.requests.Wait()
		if waits := w.control.Stats()[admission.Scan].Waits; waits > 0 {
			t.Errorf("%d queries have waited", waits)
		}
	})
}

// A few requests have timed out for a while, and the new program's requests have not finished yet.
func TestNewProgramStartsNoTrial(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(cheapPut, 100, 1)
		w.offer(cheapPut.slowerBy(300*ms), 40, 1)
		w.offerInBackground(cheapPut.slowerBy(time.Second).expiringAfter(400*ms), 40, 3)
		time.Sleep(time.Second)
		w.offer(cheapPut.slowerBy(1500*ms), 100, 3)

		w.wantNoWaits(t)
	})
}
