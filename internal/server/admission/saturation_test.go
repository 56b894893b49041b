package admission_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/server/admission"
)

// These overloads resemble mere slowness, so a wrong rule would lift their limit.

// The limit of one coordinator alone hardly lowers the latency.
func TestCoordinatorsThatShareOwnersKeepTheirLimits(t *testing.T) {
	for _, count := range []int{3, 6} {
		t.Run(fmt.Sprint(count), func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				var controls []*admission.Controller
				for range count {
					controls = append(controls, admission.New(admission.Config{RoundTrip: func() time.Duration { return w.schedule(0) }}))
				}
				var sent atomic.Int64
				w.send = func(j job) error { return w.sendThrough(controls[int(sent.Add(1))%count], j) }

				j := put.withTimeout(2 * time.Second)
				w.offer(j, 2*capacity, 12)
				during := w.offer(j, 2*capacity, 10)
				w.requests.Wait()

				during.wantServed(t, 10*capacity*8/10, 2*time.Second)
			})
		})
	}
}

// The latency jumps, and then cannot grow any further.
func TestOverloadOfExpiringRequestsIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		rate    int
		latency time.Duration
	}{
		"a slight excess":        {capacity * 12 / 10, 0},
		"a growing pile of work": {capacity * 2, 0},
		"slow disks":             {capacity * 12 / 10, 150 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				j := put.expiringAfter(550 * ms)
				w.setLatency(c.latency)
				w.offer(j, capacity*9/10, 2)
				w.schedule(500*ms - c.latency)
				w.offer(j, capacity*12/10, 1)
				w.offer(j, c.rate, 7)
				during := w.offer(j, c.rate, 5)
				w.requests.Wait()

				during.wantServed(t, 5*capacity*7/10, 550*ms)
			})
		})
	}
}

func TestOverloadAfterAPauseIsFound(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(put, capacity/4, 1)
		w.schedule(3 * time.Second)
		w.offer(put, capacity/4, 5)
		w.offer(put, 2*capacity, 4)
		during := w.offer(put, 2*capacity, 3)
		w.requests.Wait()

		during.wantServed(t, 3*capacity*8/10, time.Second)
	})
}

func TestShortStallsLiftNoLimit(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offerInBackground(put.withTimeout(time.Minute), capacity*3/2, 8)
		time.Sleep(4 * time.Second)

		for range 3 {
			w.schedule(400 * ms)
			time.Sleep(1300 * ms)
			if running := w.control.Stats()[admission.Write].Running; running > capacity/2 {
				t.Errorf("%d requests are running", running)
			}
		}
	})
}

func TestStuckRequestsDoNotKeepAllSlots(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(put, 2*capacity, 4)
		w.offer(job{kind: admission.Write, hangs: 10 * time.Second, timeout: time.Second}, capacity, 1)
		w.offer(put, capacity/2, 2)
		after := w.offer(put, capacity/2, 1)
		w.requests.Wait()

		after.wantAllServed(t, "requests that do not need the frozen peer", 10*ms)
	})
}

func TestLimitEndsWithItsQueue(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.startCrowd(put.withTimeout(time.Minute), 1000, 0, 2*time.Second)
		w.offer(put, 25, 7)

		if stats := w.control.Stats()[admission.Write]; stats.Waits == 0 || stats.Limit != 4096 {
			t.Errorf("after the crowd: %+v", stats)
		}
	})
}

// Batches that start together share the processor, so even the first one is slow.
func TestBurstIsNoJump(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		batch := job{kind: admission.Batch, timeout: time.Minute}
		w.offerInBackground(cheapPut, 250, 3)
		w.offer(batch, 20, 1)
		w.setLatency(500 * ms)
		w.startCrowd(batch, 30, 0, 2*time.Second)
		time.Sleep(300 * ms)
		w.startCrowd(batch, 30, 0, 2*time.Second)
		w.requests.Wait()

		if w.control.Stats()[admission.Batch].Waits == 0 {
			t.Error("no limit was tried")
		}
	})
}

// A saturated machine accepts requests in waves, between which the queue is empty.
func TestLimitOutlastsAGapInTheLoad(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offerInBackground(put.withTimeout(time.Minute), 25, 6)
		w.offer(put.withTimeout(time.Minute), 2*capacity, 2)
		time.Sleep(2500 * ms)
		w.startCrowd(put.withTimeout(time.Minute), 1000, 0, ms)
		time.Sleep(ms)

		if running := w.control.Stats()[admission.Write].Running; running > capacity/2 {
			t.Errorf("%d requests are running", running)
		}
	})
}

func TestBurstOfHandshakesDelaysNoKey(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		handshake := job{kind: admission.Connection, cost: unitCost, timeout: time.Minute}
		w.offerInBackground(handshake, 25, 1)
		w.offer(put, 25, 1)
		w.startCrowd(handshake, 1000, 0, ms)
		puts := w.offer(put, 25, 3)
		w.requests.Wait()

		puts.wantAllServed(t, "open connections", 50*ms)
	})
}

func TestBurstAfterAnOverloadIsServed(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(put, 2*capacity, 9)
		w.offer(put, capacity/4, 3)
		burst := w.startCrowd(put.withTimeout(time.Minute), 500, 0, ms)
		w.requests.Wait()

		burst.wantAllServed(t, "the burst", time.Second)
	})
}

func TestHugeButShortBurstIsServed(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		burst := w.startCrowd(cheapPut.slowerBy(400*ms), 5000, 0, ms)
		w.requests.Wait()

		burst.wantAllServed(t, "the burst", 400*ms)
	})
}

// A saturated machine stalls now and then, which must not make its queue tolerated.
func TestStallBehindALongQueueIsNoJump(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		patient := put.withTimeout(time.Minute)
		w.offer(patient, capacity*14/10, 1)
		w.offer(patient, capacity, 1)
		w.schedule(time.Second)
		w.offer(patient, capacity, 4)

		if w.countWaits() == 0 {
			t.Error("no limit was tried")
		}
	})
}

func TestQuickMomentDoesNotOpenTheGate(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offer(put, 2*capacity, 4)
		w.offer(cheapPut.slowerBy(5*ms), 4*capacity, 1)

		if limit := w.control.Stats()[admission.Write].Limit; limit > capacity/5 {
			t.Errorf("%d requests may start at once", limit)
		}
	})
}

// Few of these scans finish in a second, so their latency and their rate are hard to measure.
func TestLongScansKeepTheirLimit(t *testing.T) {
	for _, c := range []struct{ capacity, rate int }{{2, 4}, {5, 20}, {10, 20}} {
		t.Run(fmt.Sprint(c.rate, " of ", c.capacity), func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				scan := job{kind: admission.Scan, cost: time.Second / time.Duration(c.capacity), timeout: time.Minute}
				w.offerInBackground(put, 25, 5)
				w.offer(scan, c.capacity/2, 5)
				w.offerInBackground(scan, c.rate, 45)
				w.offer(put.withTimeout(4*time.Second), 25, 25)
				puts := w.offer(put.withTimeout(4*time.Second), 25, 20)
				w.requests.Wait()

				puts.wantAllServed(t, "the puts", 5*scan.cost)
			})
		})
	}
}

func TestTrialKeepsItsLimitWhileAllRequestsExpire(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		j := put.expiringAfter(300 * ms)
		w.offer(j, capacity/2, 2)
		w.offer(j, 2*capacity, 10)
		during := w.offer(j, 2*capacity, 3)
		w.requests.Wait()

		during.wantServed(t, 3*capacity*8/10, 500*ms)
	})
}

// The limit has already proven itself, so these changes must not prolong the probe.
func TestProbeEndsAlthoughTheMachineGetsSlower(t *testing.T) {
	for name, c := range map[string]struct {
		later   job
		disturb func(*world)
	}{
		"a sixth of the capacity": {job{kind: admission.Write, cost: 6 * unitCost, timeout: time.Second}, func(*world) {}},
		"a slow minority": {put, func(w *world) {
			time.Sleep(2200 * ms)
			w.offer(put.slowerBy(400*ms), 500, 3)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				w.offer(put, 2*capacity, 4)
				w.requests.Go(func() { c.disturb(w) })
				during := w.offer(c.later, 2*capacity, 6)
				w.requests.Wait()

				if during.timedOut > capacity {
					t.Errorf("%d requests have timed out", during.timedOut)
				}
			})
		})
	}
}

func TestSlowMomentDoesNotCloseTheGate(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.offerInBackground(put, 2*capacity, 6)
		time.Sleep(4 * time.Second)
		before := w.control.Stats()[admission.Write].Limit
		w.schedule(150 * ms)

		for range 10 {
			time.Sleep(100 * ms)
			if limit := w.control.Stats()[admission.Write].Limit; limit < before*2/3 {
				t.Errorf("the limit has fallen from %d to %d", before, limit)
			}
		}
	})
}
