package throttle

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"
)

// machine models a node whose clients and background work compete for one resource.
type machine struct {
	capacity float64       // objects per second that would take the whole resource
	spare    float64       // the share of the resource that clients do not need
	clients  float64       // operations per second when undisturbed
	demand   float64       // the most objects per second that the work asks for, or 0 for no limit
	lag      time.Duration // how long the effect of the work lasts, as with compactions
	// Normally clients lose both throughput and latency. These fields hide one of the two signs.
	steadyLatency, steadyThroughput bool

	load float64 // the share of the resource that the work takes
}

// run returns the mean rate of the background work, and the mean share of their speed that clients kept.
func (m *machine) run(c *controller, d time.Duration) (rate, kept float64) {
	rnd := rand.New(rand.NewPCG(1, 2))
	windows := float64(d / window)
	for range d / window {
		used := min(c.effectiveRate(), m.capacity)
		if m.demand > 0 {
			used = min(used, m.demand)
		}
		m.load += (used/m.capacity - m.load) * float64(window) / float64(window+m.lag)
		speed := max(0.05, min(1, (1-m.load)/(1-m.spare)))
		rate, kept = rate+used/windows, kept+speed/windows
		throughput, latency := m.clients*speed, float64(2*time.Millisecond)/speed
		if m.steadyLatency {
			latency *= speed
		}
		if m.steadyThroughput {
			throughput /= speed
		}
		noise := 1 + 0.07*rnd.NormFloat64()
		c.adjustRate(sample{operations: int64(throughput * noise * window.Seconds()), mean: time.Duration(latency / noise),
			duration: window, objects: int64(used * window.Seconds())})
	}
	return rate, kept
}

func TestRateFollowsTheMachine(t *testing.T) {
	for name, tc := range map[string]struct {
		machine
		minRate, minKept float64
	}{
		// On a real machine with two cores, 13,000 objects per second cost 43% of the throughput.
		"slow":                  {machine{capacity: 30_000, clients: 2000, steadyLatency: true}, 5000, 0.8},
		"fast":                  {machine{capacity: 400_000, spare: 0.5, clients: 20_000}, 120_000, 0.9},
		"fast, saturated":       {machine{capacity: 400_000, clients: 20_000, steadyLatency: true}, 12_000, 0.9},
		"fast, open-loop load":  {machine{capacity: 400_000, spare: 0.5, clients: 20_000, steadyThroughput: true}, 120_000, 0.9},
		"fast, lasting effects": {machine{capacity: 400_000, clients: 20_000, lag: 10 * time.Second}, 15_000, 0.88},
		"fast, few clients":     {machine{capacity: 400_000, spare: 0.9, clients: 50}, 200_000, 0.6},
		"fast, no clients":      {machine{capacity: 400_000}, 399_000, 0},
	} {
		c := newController(Config{}, 0)
		tc.run(&c, time.Hour) // A baseline that creeps would have done so by now.
		rate, kept := tc.run(&c, time.Hour)
		t.Logf("%s: %.0f objects/s, clients keep %.2f", name, rate, kept)
		if rate < tc.minRate || kept < tc.minKept {
			t.Errorf("%s: want at least %v objects/s and %v", name, tc.minRate, tc.minKept)
		}
	}
}

func TestUnusedLimitDoesNotGrow(t *testing.T) {
	for clients, defaultCap := range map[float64]float64{0: 20_000, 5000: 6000} {
		c, m := newController(Config{}, 0), machine{capacity: 1e7, spare: 0.9, clients: clients}
		for _, step := range []struct{ demand, want float64 }{{10_000, 40_000}, {0, highestRate}, {100, defaultCap}} {
			m.demand = step.demand
			if m.run(&c, 2*time.Minute); c.rate > step.want || c.rate < step.want/2 {
				t.Errorf("%v operations/s, %+v: the limit is %v", clients, step, c.rate)
			}
		}
	}
}

func TestNewClientsEndTheIdleRate(t *testing.T) {
	c, m := newController(Config{}, 0), machine{capacity: 400_000, steadyLatency: true, steadyThroughput: true}
	m.run(&c, time.Minute)
	m.clients = 2000
	if m.run(&c, window); c.rate > 6000 {
		t.Errorf("%v objects/s after one window with clients", c.rate)
	}
}

func TestBlockedClientsDoNotCountAsGone(t *testing.T) {
	c, m := newController(Config{}, 0), machine{capacity: 400_000, spare: 0.5, clients: 2000}
	m.run(&c, time.Minute)
	before := c.rate
	m.clients = 0
	if m.run(&c, 4*time.Second); c.rate >= before {
		t.Errorf("the rate went from %v to %v while no operation completed", before, c.rate)
	}
}

// The copy would take 100 s without a throttle.
func TestLargeValuesAreCopiedNearlyAtFullSpeed(t *testing.T) {
	const bytesPerSecond = 400 << 20
	for _, size := range []int{1 << 20, 16 << 20} {
		synctest.Test(t, func(t *testing.T) {
			th, start := New(Config{}), time.Now()
			for range 100 * bytesPerSecond / size {
				if err := th.Move(t.Context(), Cost(1, size)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Duration(size) * time.Second / bytesPerSecond)
			}
			t.Logf("values of %d MiB: %v", size>>20, time.Since(start))
			if time.Since(start) > 140*time.Second {
				t.Error("want at most 140 s")
			}
		})
	}
}

func TestLargeObjectPassesBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th, start := New(Config{Ceiling: 1500}), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		if err := th.Wait(ctx, Cost(1, 64<<20)); err != nil || time.Since(start).Round(time.Second) != 4*time.Second {
			t.Errorf("%v after %v, want success after half of the time", err, time.Since(start))
		}
	})
}

func TestOperatorMinimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := New(Config{})
		th.SetOperatorMinimum(200 << 20)
		simulateClients(th, 1, 3*time.Second, constantLatency(time.Millisecond))
		simulateClients(th, 1, time.Second, constantLatency(time.Second))
		start := time.Now()
		if err := th.Move(t.Context(), Cost(1, 100<<20)); err != nil || time.Since(start) > time.Second/2 {
			t.Errorf("100 MiB with slow clients: %v after %v", err, time.Since(start))
		}
		if th.SetOperatorMinimum(0); th.Rate() != 1500 {
			t.Errorf("%v objects/s without the minimum", th.Rate())
		}
	})
}

func TestCompactionAloneRaisesTheRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th, bytesPerSecond := New(Config{}), 0.0
		for range 30_000 {
			th.RecordLatency(time.Millisecond)
			bytesPerSecond = th.ChargeCompacted(int(bytesPerSecond / 1000))
			time.Sleep(time.Millisecond)
		}
		if bytesPerSecond < 200<<20 {
			t.Errorf("%v bytes per second after 30 s with undisturbed clients", bytesPerSecond)
		}
	})
}

func TestCosts(t *testing.T) {
	for _, c := range []struct{ objects, bytes, cost, scanCost int }{
		{0, 0, 0, 0}, {256, 256 << 10, 256, 16}, {1, 100, 1, 1}, {1, 16 << 20, 4096, 1024}, {3, 256 << 10, 64, 16}, {1, 4097, 2, 1}, {17, 17, 17, 2},
	} {
		if cost, scan := Cost(c.objects, c.bytes), ScanCost(c.objects, c.bytes); cost != c.cost || scan != c.scanCost {
			t.Errorf("%+v: got %d and %d", c, cost, scan)
		}
	}
}
