package throttle

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// simulateClients records per operations in every millisecond for the given duration, with the
// latencies that latency returns.
func simulateClients(t *Throttle, per int, duration time.Duration, latency func() time.Duration) {
	for end := time.Now().Add(duration); time.Now().Before(end); {
		for range per {
			t.RecordLatency(latency())
		}
		time.Sleep(time.Millisecond)
	}
}

func constantLatency(d time.Duration) func() time.Duration { return func() time.Duration { return d } }

// runBackgroundWork takes as many objects as the throttle allows until ctx is done, and counts
// them.
func runBackgroundWork(ctx context.Context, t *Throttle, passed *atomic.Int64) {
	for t.Wait(ctx, 64) == nil {
		passed.Add(64)
	}
}

// withBackgroundLoad runs f under synctest, with a throttle and with background work that saturates
// it. The caps are fixed at their defaults.
func withBackgroundLoad(t *testing.T, f func(t *testing.T, th *Throttle, passed *atomic.Int64)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		th := New(Config{}.WithDefaults())
		ctx, cancel := context.WithCancel(t.Context())
		var passed atomic.Int64
		var wg sync.WaitGroup
		for range 4 {
			wg.Go(func() { runBackgroundWork(ctx, th, &passed) })
		}
		f(t, th, &passed)
		cancel()
		wg.Wait()
	})
}

func TestMaximumRateWithoutClients(t *testing.T) {
	withBackgroundLoad(t, func(t *testing.T, th *Throttle, passed *atomic.Int64) {
		if r := th.Rate(); r != 1500 {
			t.Errorf("a new throttle is at %v objects/s, want the minimum", r)
		}
		time.Sleep(1100 * time.Millisecond)
		if r := th.Rate(); r != 20000 || th.IsBackingOff() {
			t.Errorf("a second without clients: %v objects/s, backing off %v", r, th.IsBackingOff())
		}
		passed.Store(0)
		time.Sleep(10 * time.Second)
		if n := passed.Load(); n < 190_000 || n > 200_000+burst {
			t.Errorf("%d objects in 10 s at 20000 objects/s", n)
		}
	})
}

// If client latency is normal, the rate reaches Config.Ceiling under light load, and Config.Busy
// under heavy load.
func TestRateWithNormalLatency(t *testing.T) {
	for every, want := range map[time.Duration]float64{time.Millisecond: 6000, 9 * time.Millisecond: 6000,
		12 * time.Millisecond: 20000} {
		withBackgroundLoad(t, func(t *testing.T, th *Throttle, passed *atomic.Int64) {
			for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(every) {
				th.RecordLatency(2 * time.Millisecond)
			}
			if r := th.Rate(); r != want {
				t.Errorf("10 s of steady clients, one operation each %v: %v objects/s, want %v", every, r, want)
			}
		})
	}
}

func TestBacksOffButKeepsMinimumRate(t *testing.T) {
	withBackgroundLoad(t, func(t *testing.T, th *Throttle, passed *atomic.Int64) {
		simulateClients(th, 1, 12*time.Second, constantLatency(2*time.Millisecond))
		// Client latency now grows with the background rate, and is normal at the minimum rate. The
		// rate must settle in between, and stay there for minutes.
		caused := func() time.Duration {
			return 2*time.Millisecond + time.Duration((th.Rate()-1500)/18500*float64(200*time.Millisecond))
		}
		simulateClients(th, 1, 2*time.Second, caused)
		low, high := math.Inf(1), 0.0
		simulateClients(th, 1, 3*time.Minute, func() time.Duration {
			low, high = min(low, th.Rate()), max(high, th.Rate())
			return caused()
		})
		if low < 1500 {
			t.Errorf("the rate fell to %v, below the minimum", low)
		}
		// At 3370 objects/s, the latency has grown by the margin. One increase adds 15%.
		if high > 5500 {
			t.Errorf("the rate rose to %v, with a reference of %+v", high, th.mu.reference)
		}
		// Clients now get ever slower regardless of the background work, which must still get the
		// minimum rate.
		passed.Store(0)
		worse := 20 * time.Millisecond
		start := time.Now()
		simulateClients(th, 1, 40*time.Second, func() time.Duration {
			worse += worse / 13000
			return min(worse, maxLatency)
		})
		if got, want := float64(passed.Load()), 1500*time.Since(start).Seconds(); got < want*0.98 {
			t.Errorf("%v objects in %v, the minimum is %v", got, time.Since(start), want)
		}
	})
}

func TestFallsWithinASecond(t *testing.T) {
	withBackgroundLoad(t, func(t *testing.T, th *Throttle, passed *atomic.Int64) {
		simulateClients(th, 1, 9*time.Second, constantLatency(2*time.Millisecond))
		simulateClients(th, 1, time.Second, constantLatency(30*time.Millisecond))
		if r := th.Rate(); r < 1500 || r > 1600 || !th.IsBackingOff() {
			t.Errorf("a second of slow clients: %v objects/s, backing off %v", r, th.IsBackingOff())
		}
		simulateClients(th, 1, 7*time.Second, constantLatency(2*time.Millisecond))
		if r := th.Rate(); r != 6000 {
			t.Errorf("7 s after they are fast again: %v objects/s", r)
		}
	})
}

// After a lasting change of the latency, in either direction, the throttle learns the new baseline.
func TestBaselineFollowsLastingChange(t *testing.T) {
	longtest.Heavy(t)
	extremes := []time.Duration{300 * time.Microsecond, 600 * time.Millisecond}
	for _, baseline := range longtest.SampleOf(extremes, 3*time.Millisecond, 40*time.Millisecond) {
		withBackgroundLoad(t, func(t *testing.T, th *Throttle, passed *atomic.Int64) {
			simulateClients(th, 1, 15*time.Second, constantLatency(2*time.Millisecond))
			simulateClients(th, 1, 20*time.Second, constantLatency(baseline))
			if r := th.Rate(); r < 6000 || th.IsBackingOff() {
				t.Errorf("20 s after the latency went from 2 ms to %v: %v objects/s, with a reference of %+v", baseline, r, th.mu.reference)
			}

			simulateClients(th, 1, 3*time.Minute, constantLatency(baseline))
			simulateClients(th, 1, time.Second, constantLatency(baseline+baseline/4+30*time.Millisecond))
			if !th.IsBackingOff() {
				t.Errorf("a quarter and 30 ms more than %v is not slow", baseline)
			}
		})
	}
}

func TestLatenciesThatNoClientNotices(t *testing.T) {
	for name, tc := range map[string]struct {
		record    func(*Throttle, time.Duration)
		latency   time.Duration
		isNoticed bool
	}{
		"a request of 15 ms":        {(*Throttle).RecordLatency, 15 * time.Millisecond, false},
		"a request of 100 ms":       {(*Throttle).RecordLatency, 100 * time.Millisecond, true},
		"a replica write of 100 ms": {(*Throttle).RecordReplicaWrite, 100 * time.Millisecond, false},
		"a replica write of 500 ms": {(*Throttle).RecordReplicaWrite, 500 * time.Millisecond, true},
	} {
		withBackgroundLoad(t, func(t *testing.T, th *Throttle, _ *atomic.Int64) {
			for i := range 1600 {
				latency := 2 * time.Millisecond
				if i >= 1000 {
					latency = tc.latency
				}
				tc.record(th, latency)
				time.Sleep(5 * time.Millisecond)
			}

			if isLowered := th.Rate() < 6000; isLowered != tc.isNoticed {
				t.Errorf("%s: %v objects/s", name, th.Rate())
			}
		})
	}
}

// Random variation between windows does not throttle the background work.
func TestNoiseIsNotSlowness(t *testing.T) {
	withBackgroundLoad(t, func(t *testing.T, th *Throttle, passed *atomic.Int64) {
		rnd := rand.New(rand.NewPCG(1, 2))
		noisy := func() time.Duration { return time.Duration(rnd.ExpFloat64() * float64(3*time.Millisecond)) }
		simulateClients(th, 1, 20*time.Second, noisy)
		passed.Store(0)
		simulateClients(th, 1, 2*time.Minute, noisy)
		if n := passed.Load(); n < 120*4500 {
			t.Errorf("%d objects in 2 min under a noisy but undisturbed load, want nearly 6000 per second", n)
		}
	})
}

func TestWindowIsExtendedForFewOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := New(Config{})
		th.RecordLatency(time.Millisecond)
		time.Sleep(window)
		th.RecordLatency(time.Millisecond)
		if th.Rate(); th.mu.windowStart != 0 {
			t.Error("the window was closed after two operations in 100 ms")
		}
		time.Sleep(referenceTime)
		if th.Rate(); th.mu.windowStart == 0 {
			t.Error("the window was not closed after a second")
		}
	})
}

func TestWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := New(Config{Floor: 10, Ceiling: 10})
		ctx, cancel := context.WithCancel(t.Context())
		if err := th.Wait(ctx, burst); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(time.Second, cancel)
		start := time.Now()
		if err := th.Wait(ctx, 1000); !errors.Is(err, context.Canceled) || time.Since(start) != time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		if err := th.Wait(ctx, 0); !errors.Is(err, context.Canceled) {
			t.Errorf("waiting for nothing under an ended context: %v", err)
		}
		ctx, cancel = context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := th.Wait(ctx, 1000); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a deadline that is too near: %v", err)
		}
	})
}

// Senders that obey their pauses together keep to the rate, however many there are.
func TestPauseIsForAllSenders(t *testing.T) {
	for _, senders := range []int{1, 3, 20} {
		synctest.Test(t, func(t *testing.T) {
			th := New(Config{Floor: 2000, Ceiling: 2000})
			var received atomic.Int64
			var wg sync.WaitGroup
			start := time.Now()
			for range senders {
				wg.Go(func() {
					for time.Since(start) < 60*time.Second {
						received.Add(256)
						time.Sleep(th.ChargeReceived(256) + time.Millisecond)
					}
				})
			}
			wg.Wait()
			got, took := float64(received.Load()), time.Since(start).Seconds()
			if want := 2000 * took; got > want+burst+float64(senders)*256 || got < want*0.95 {
				t.Errorf("%d senders: %v objects in %v s, want %v", senders, got, took, want)
			}
		})
	}
}

func TestPauseIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := New(Config{Floor: 1000, Ceiling: 1000})
		if p := th.ChargeReceived(burst); p != 0 {
			t.Errorf("the first batch: %v", p)
		}
		if p := th.ChargeReceived(1000); p != time.Second {
			t.Errorf("1000 more objects at 1000/s: %v", p)
		}
		for range 100 {
			if p := th.ChargeReceived(1 << 40); p > maxPause {
				t.Fatalf("a pause of %v", p)
			}
		}
		// Objects beyond the limit were not counted, so the pause ends on time.
		time.Sleep(maxPause + 300*time.Millisecond)
		if p := th.ChargeReceived(0); p != 0 {
			t.Errorf("a pause of %v remains after the longest pause", p)
		}
	})
}

func TestSendingDoesNotHoldUpReceiving(t *testing.T) {
	withBackgroundLoad(t, func(t *testing.T, th *Throttle, passed *atomic.Int64) {
		time.Sleep(5 * time.Second)
		if delay, p := th.ChargeReceived(0), th.ChargeReceived(1); delay != 0 || p != 0 {
			t.Errorf("sent objects cause pauses of %v and %v for the first received object", delay, p)
		}
	})
}

func TestConcurrentUse(t *testing.T) {
	th := New(Config{Floor: 1e9, Ceiling: 1e9})
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 2000 {
				th.RecordLatency(time.Millisecond)
				th.ChargeReceived(3)
				th.Rate()
				th.IsBackingOff()
				if err := th.Wait(t.Context(), 300); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
}

func BenchmarkRecordLatency(b *testing.B) {
	for _, parallel := range []bool{false, true} {
		name := "callers=1"
		if parallel {
			name = "callers=all"
		}
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			th := New(Config{})
			if parallel {
				b.RunParallel(func(pb *testing.PB) {
					for pb.Next() {
						th.RecordLatency(time.Millisecond)
					}
				})
				return
			}
			for b.Loop() {
				th.RecordLatency(time.Millisecond)
			}
		})
	}
}
