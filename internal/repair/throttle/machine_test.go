package throttle

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// machine models a node whose clients and background work share one resource, such as a disk.
type machine struct {
	capacity float64       // the objects per second that would take the whole resource
	demand   float64       // the most objects per second that the work asks for, or 0 for no limit
	lag      time.Duration // how long the effect of the work lasts, as with compactions
	clients

	random *rand.Rand
	load   float64 // the share of the resource that the work takes
}

type clients struct {
	rate    float64       // operations per second without background work
	latency time.Duration // their latency then
	// Saturating clients wait for each other, and get the share of the resource that the work leaves.
	// Other clients keep their rate, and the part of their latency that is spent in queues grows.
	areSaturating bool
	queueing      time.Duration
	// hidesLatency means that saturating clients partly wait before the node has begun to time them.
	hidesLatency bool
}

// serviceAt returns what the clients get while the work takes the given share of the resource.
func (c clients) serviceAt(load float64) service {
	left := max(0.03, 1-load)
	switch {
	case !c.areSaturating:
		return service{throughput: c.rate, latency: c.latency + time.Duration(float64(c.queueing)*(1/left-1))}
	case c.hidesLatency:
		return service{throughput: c.rate * left, latency: time.Duration(float64(c.latency) / math.Sqrt(left))}
	}
	return service{throughput: c.rate * left, latency: time.Duration(float64(c.latency) / left)}
}

// outcome holds the means of a run.
type outcome struct {
	work, throughput float64 // per second
	latency          time.Duration
}

// run plays the machine's windows to c, as a Throttle would close them.
func (m *machine) run(t *testing.T, c *controller, duration time.Duration) outcome {
	var total, open sample
	for range duration / window {
		w := m.step(c.rate)
		total.add(w)

		if open.add(w); open.operations >= minOperations || open.duration >= referenceTime {
			c.adjustRate(open)
			open = sample{}
		}
		if c.rate < c.caps.Floor {
			t.Fatalf("the rate is %v, which is below the minimum", c.rate)
		}
	}
	return outcome{total.workRate(), total.service().throughput, total.mean}
}

func (m *machine) step(limit float64) sample {
	used := min(limit, m.capacity)
	if m.demand > 0 {
		used = min(used, m.demand)
	}
	m.load += (used/m.capacity - m.load) * float64(window) / float64(window+m.lag)

	s := m.serviceAt(m.load)
	expected := s.throughput * window.Seconds()
	spread := math.Sqrt(expected)
	if m.areSaturating {
		spread = 0.07 * expected
	}

	return sample{
		operations: max(0, int64(expected+spread*m.random.NormFloat64()+m.random.Float64())),
		mean:       time.Duration(float64(s.latency) * (1 + 0.07*m.random.NormFloat64())),
		duration:   window,
		objects:    int64(used * window.Seconds()),
	}
}

// between draws a number whose logarithm is uniform.
func between(r *rand.Rand, low, high float64) float64 { return low * math.Pow(high/low, r.Float64()) }

func drawMachine(r *rand.Rand) *machine {
	valueBytes := between(r, 100, 4<<20)
	byDisk := between(r, 60e6, 2e9) / valueBytes
	byProcessor := between(r, 50e3, 500e3)

	m := &machine{random: r, capacity: min(byDisk, byProcessor) * max(1, valueBytes/ObjectBytes)}
	if r.IntN(2) == 0 {
		m.lag = time.Duration(between(r, 0.1e9, 3e9))
	}
	return m
}

func drawClients(r *rand.Rand) clients {
	switch r.IntN(5) {
	case 0:
		return clients{}
	case 1, 2:
		rate, inFlight := between(r, 500, 50_000), between(r, 8, 256)
		latency := time.Duration(inFlight / rate * float64(time.Second))
		return clients{rate: rate, latency: latency, areSaturating: true, hidesLatency: r.IntN(2) == 0}
	}

	c := clients{rate: between(r, 1, 1000), queueing: time.Duration(between(r, 0.1e6, 5e6))}
	c.latency = c.queueing + time.Duration(between(r, 0.2e6, 200e6))
	return c
}

// The law: the work takes most of what clients leave, and clients keep what they would notice. It holds
// again within minutes after each change of the load, and still holds after an hour.
func TestWorkTakesWhatClientsLeave(t *testing.T) {
	r := rand.New(rand.NewPCG(longtest.Seed(t), 134))
	var kept, taken []float64

	for range longtest.Sample(60, 200) {
		m, c := drawMachine(r), newController(Config{}, 0)
		for _, settling := range []time.Duration{2 * referenceLifetime, 2 * referenceLifetime, time.Hour} {
			m.clients = drawClients(r)
			m.run(t, &c, settling)
			got := m.run(t, &c, 5*time.Minute)

			atMinimum := m.serviceAt(c.caps.Floor / m.capacity)
			setup := fmt.Sprintf("%.0f objects/s with a lag of %v, and the clients %+v", m.capacity, m.lag, m.clients)
			if m.areSaturating {
				share := got.throughput / atMinimum.throughput
				if kept = append(kept, share); share < 0.5 {
					t.Errorf("%s: clients keep %.2f of their throughput", setup, share)
				}
				continue
			}

			if allowed := atMinimum.latency*5/4 + 60*time.Millisecond; got.latency > allowed {
				t.Errorf("%s: the mean latency is %v, want at most %v", setup, got.latency, allowed)
			}

			// At this rate, the clients wait 20 ms longer.
			harmless := m.capacity * 20 / (20 + 1000*m.queueing.Seconds())
			share := got.work / harmless
			if taken = append(taken, share); share < 0.1 {
				t.Errorf("%s: the work takes %.2f of the harmless rate", setup, share)
			}
		}
	}

	// A rare case is unlucky, but nine in ten must be good.
	slices.Sort(kept)
	slices.Sort(taken)
	lowKept, lowTaken := kept[len(kept)/10], taken[len(taken)/10]
	t.Logf("in nine cases of ten, saturating clients keep %.2f, and the work takes %.2f beside others", lowKept, lowTaken)
	if lowKept < 0.8 || lowTaken < 0.65 {
		t.Error("want 0.8 and 0.65")
	}
}

func newMachine(capacity float64, c clients) *machine {
	return &machine{capacity: capacity, clients: c, random: rand.New(rand.NewPCG(1, 2))}
}

var saturating = clients{rate: 10_000, latency: 6 * time.Millisecond, areSaturating: true}

func TestLastingEffectsDoNotRaiseTheReference(t *testing.T) {
	m, c := newMachine(400_000, saturating), newController(Config{}, 0)
	m.lag = 10 * time.Second
	m.run(t, &c, time.Hour)

	if got := m.run(t, &c, time.Hour); got.throughput < 0.8*saturating.rate || got.work < 10_000 {
		t.Errorf("%+v", got)
	}
}

// The work starts while a cold cache or a failed member makes the clients slow, as repair often does.
func TestSlowStartDoesNotExcuseSlowClients(t *testing.T) {
	usual := clients{rate: 300, latency: 6 * time.Millisecond, queueing: 5 * time.Millisecond}
	m, c := newMachine(200_000, clients{rate: 300, latency: 300 * time.Millisecond}), newController(Config{}, 0)
	m.run(t, &c, 2*time.Second)

	m.clients = usual
	m.run(t, &c, time.Minute)
	if got := m.run(t, &c, 2*time.Minute); got.latency > usual.latency*5/4+60*time.Millisecond || got.work < 100_000 {
		t.Errorf("%+v", got)
	}
}

func TestOneWaitingClientIsALightLoad(t *testing.T) {
	one := clients{rate: 500, latency: 2 * time.Millisecond, areSaturating: true}
	m, c := newMachine(200_000, one), newController(Config{}, 0)

	if got := m.run(t, &c, time.Minute); got.work < 100_000 {
		t.Errorf("%+v", got)
	}
}

func TestUnusedLimitDoesNotGrow(t *testing.T) {
	for _, rate := range []float64{0, 1000} {
		m, c := newMachine(1e7, clients{rate: rate, latency: time.Millisecond}), newController(Config{}, 0)
		for _, step := range []struct{ demand, want float64 }{{10_000, 80_000}, {0, highestRate}, {100, 20_000}} {
			m.demand = step.demand
			if m.run(t, &c, 2*time.Minute); c.rate > step.want || c.rate < step.want/2 {
				t.Errorf("%v operations/s, %+v: the limit is %v", rate, step, c.rate)
			}
		}
	}
}

func TestNewClientsEndTheIdleRate(t *testing.T) {
	m, c := newMachine(400_000, clients{}), newController(Config{}, 0)
	m.run(t, &c, time.Minute)

	// These clients are not slow, and the controller has no throughput to compare with.
	m.clients = clients{rate: 300_000, latency: time.Millisecond, areSaturating: true, hidesLatency: true}
	if m.run(t, &c, time.Second); c.rate > 20_000 {
		t.Errorf("%v objects/s after a second with clients", c.rate)
	}
}

func TestBlockedClientsDoNotCountAsGone(t *testing.T) {
	m, c := newMachine(400_000, saturating), newController(Config{}, 0)
	m.run(t, &c, time.Minute)

	before := c.rate
	m.clients = clients{}
	if m.run(t, &c, 4*time.Second); c.rate >= before {
		t.Errorf("the rate went from %v to %v while no operation completed", before, c.rate)
	}
}

func TestExpectedRateDependsOnTheClients(t *testing.T) {
	light := clients{rate: 300, latency: 2 * time.Millisecond}
	for _, tc := range []struct {
		cfg Config
		clients
		minimum, want float64
	}{
		{Config{}, light, 0, highestRate},
		{Config{}, saturating, 0, 6000},
		{Config{}, saturating, 50_000, 50_000},
		{Config{Ceiling: 3000}, clients{}, 0, 3000},
	} {
		m, c := newMachine(400_000, tc.clients), newController(tc.cfg, tc.minimum)
		m.demand = 1
		if m.run(t, &c, 5*time.Second); c.expectedRate() != tc.want {
			t.Errorf("%+v: %v objects/s", tc, c.expectedRate())
		}
	}
}
