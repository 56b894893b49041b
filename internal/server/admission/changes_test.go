package admission_test

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/server/admission"
)

// In these tests, the conditions change before, during or after an overload.

// The headroom is below 1.25, so the nearest whole number of slots is two again.
func TestTwoSlotsGrowOnASlowDisk(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		w.setLatency(250 * ms)
		w.offerInBackground(cheapPut, 25, 74)
		w.offer(query, 30, 2)
		w.offer(job{kind: admission.Scan, cost: 200 * ms, timeout: 3 * time.Second}, 10, 12)
		w.offer(query, 30, 50)
		after := w.offer(query, 30, 10)
		w.requests.Wait()

		after.wantAllServed(t, "50 s after the overload", 260*ms)
	})
}

// The latency is just below or just above the target, so rounding could keep the limit where it is.
func TestLatencyAtTheTargetEndsRefusals(t *testing.T) {
	for _, latency := range []time.Duration{102 * ms, 103 * ms} {
		runWorld(t, 0, func(t *testing.T, w *world) {
			w.offer(put, capacity/2, 1)
			w.offer(put, 2*capacity, 4)
			w.setLatency(latency)
			w.offer(cheapPut.withTimeout(time.Second), 1000, 20)
			after := w.offer(cheapPut.withTimeout(time.Second), 1000, 2)
			w.requests.Wait()

			after.wantAllServed(t, "20 s after the overload", latency+10*ms)
		})
	}
}

// The rate from before the limit is out of reach, although the limit helps.
func TestCapacityFallsDuringAnOverload(t *testing.T) {
	for _, factor := range []int{3, 6} {
		t.Run(fmt.Sprint(factor), func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				throttled := put
				throttled.cost *= time.Duration(factor)
				w.offer(put, capacity/2, 1)
				w.offer(put, 2*capacity, 4)
				w.offer(throttled, 400, 10)
				during := w.offer(throttled, 400, 20)
				w.requests.Wait()

				during.wantServed(t, 20*capacity/factor*8/10, time.Second)
			})
		})
	}
}

func TestSuddenLossOfCapacityIsFoundSoon(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		throttled := put
		throttled.cost *= 6
		w.offer(put, 400, 2)
		w.offer(throttled, 400, 5)
		during := w.offer(throttled, 400, 10)
		w.requests.Wait()

		during.wantServed(t, 10*capacity/6/2, time.Second)
	})
}

// Only 20 scans run at once, which is too few for an early trial.
func TestFewExpiringScansAreLimited(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		scan := job{kind: admission.Scan, cost: 100 * ms}.expiringAfter(time.Second)
		w.offerInBackground(cheapPut, 25, 4)
		w.offer(scan, 5, 4)
		w.offerInBackground(scan, 20, 40)
		w.offer(cheapPut, 25, 30)
		puts := w.offer(cheapPut, 25, 10)
		w.requests.Wait()

		puts.wantAllServed(t, "the puts", time.Second)
	})
}

// Very large values succeed, but leave no samples.
func TestSuccessesWithoutSamplesEndRefusals(t *testing.T) {
	runWorld(t, 0, func(t *testing.T, w *world) {
		large := job{kind: admission.Write, hangs: 600 * ms, timeout: 2 * time.Second}
		w.offer(put, capacity/2, 1)
		w.offer(put, 2*capacity, 4)
		w.offer(large, 80, 40)
		after := w.offer(large, 80, 10)
		w.requests.Wait()

		after.wantAllServed(t, "40 s after the overload", 600*ms)
	})
}

// The impatient clients send 1% of the requests, and cause no refusal without the spike.
func TestFewImpatientClientsDoNotProlongRefusals(t *testing.T) {
	for _, spikeSeconds := range []int{0, 3} {
		t.Run(fmt.Sprint(spikeSeconds), func(t *testing.T) {
			runWorld(t, 0, func(t *testing.T, w *world) {
				crowd := w.startCrowd(put.withTimeout(15*time.Second), 400, 40*time.Second, 50*time.Second)
				w.offer(put, 2*capacity, spikeSeconds)
				for range 24 {
					w.startCrowd(put.withTimeout(300*ms), 10, 0, ms)
					time.Sleep(2 * time.Second)
				}
				w.requests.Wait()

				crowd.wantAllServed(t, "long after the spike", time.Second)
			})
		})
	}
}
