package admission_test

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/server/admission"
)

const (
	capacity = 500 // single requests per second
	unitCost = time.Second / capacity
	ms       = time.Millisecond
)

// machine is a server of known capacity. It does its work in order, even if the client has left.
type machine struct {
	mu      sync.Mutex
	freeAt  time.Time
	latency time.Duration // is added to each request, and uses no capacity
}

func (m *machine) work(cost time.Duration) { time.Sleep(m.schedule(cost)) }

// schedule adds work, and returns how long its request will take.
func (m *machine) schedule(cost time.Duration) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.freeAt = time.Now().Add(max(0, time.Until(m.freeAt)) + cost)
	return time.Until(m.freeAt) + m.latency
}

func (m *machine) setLatency(latency time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.latency = latency
}

// job describes the requests of one load.
type job struct {
	kind         admission.Kind
	key          uint64 // NoKey gives each read or write a key of its own
	cost         time.Duration
	hangs        time.Duration // at a peer, after which the request fails
	timeout      time.Duration
	cancelsAfter time.Duration // in the queue; 0 means never
	expires      bool          // The node knows the timeout, and ends the request, but not its work.
	extra        time.Duration // is added to the latency, like a further round trip
}

var put = job{kind: admission.Write, cost: unitCost, timeout: time.Second}

func (j job) withTimeout(timeout time.Duration) job {
	j.timeout = timeout
	return j
}

// leavesAt is a client that gives up at that time.
type leavesAt time.Time

func (l leavesAt) HasLeft() bool { return time.Now().After(time.Time(l)) }

var errTimeout = errors.New("timeout")

// world is a controller in front of a machine, in virtual time.
type world struct {
	machine
	control  *admission.Controller
	send     func(job) error
	requests sync.WaitGroup
}

// runWorld also checks that the test leaves no slot taken.
func runWorld(t *testing.T, roundTrip time.Duration, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{control: admission.New(admission.Config{RoundTrip: func() time.Duration { return roundTrip }})}
		w.latency = 2 * roundTrip
		w.send = w.sendDirectly
		defer w.requests.Wait()
		test(t, w)

		w.requests.Wait()
		time.Sleep(time.Minute)
		for _, stats := range w.control.Stats() {
			if stats.Running != 0 || stats.Waiting != 0 {
				t.Errorf("after the last request: %+v", stats)
			}
		}
		if w.control.IsOverloaded() || w.control.KeyCount() > 0 {
			t.Errorf("an idle node is overloaded, or remembers %d keys", w.control.KeyCount())
		}
	})
}

func (w *world) sendDirectly(j job) error { return w.sendThrough(w.control, j) }

func (w *world) sendThrough(control *admission.Controller, j job) error {
	client := leavesAt(time.Now().Add(j.timeout))
	request := admission.Request{Kind: j.kind, Key: j.key, Client: client}
	if j.key == admission.NoKey && j.kind <= admission.Write {
		request.Key = rand.Uint64()
	}

	var ticket admission.Ticket
	err := control.TryStart(request, &ticket)
	if errors.Is(err, admission.ErrMustWait) {
		ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(j.cancelsAfter, time.Hour))
		defer cancel()
		err = control.Wait(ctx, request, &ticket)
	}
	if err == nil {
		latency := w.schedule(j.cost) + j.hangs + j.extra
		timeLeft := time.Until(time.Time(client))
		hasExpired := j.expires && latency > timeLeft
		if hasExpired {
			latency = timeLeft + ms
		}

		time.Sleep(latency)
		isTypical := j.hangs == 0 && !hasExpired
		ticket.Finish(admission.Outcome{IsTypical: isTypical, HasExpired: hasExpired, AddsSibling: j.cost > unitCost})
	}

	if client.HasLeft() {
		return errTimeout
	}
	return err
}

// tally holds the results of a load. It is complete after world.requests.Wait.
type tally struct {
	mu                sync.Mutex
	served            []time.Duration
	refused, timedOut int
}

func (w *world) sendAndCount(j job, r *tally) {
	start := time.Now()
	err := w.send(j)

	r.mu.Lock()
	defer r.mu.Unlock()
	switch err {
	case nil:
		r.served = append(r.served, time.Since(start))
	case errTimeout:
		r.timedOut++
	default:
		r.refused++
	}
}

// offer sends requests at a fixed rate, without waiting for their responses.
func (w *world) offer(j job, perSecond, seconds int) *tally {
	r := new(tally)
	for range perSecond * seconds {
		w.requests.Go(func() { w.sendAndCount(j, r) })
		time.Sleep(time.Second / time.Duration(perSecond))
	}
	return r
}

// startCrowd starts clients that each wait for one response, and pause, before their next request.
// The tally counts the requests that start between the times from and until.
func (w *world) startCrowd(j job, clients int, from, until time.Duration) *tally {
	r := new(tally)
	start := time.Now()
	for i := range clients {
		w.requests.Go(func() {
			time.Sleep(time.Duration(i)) // Otherwise the first request to start could be the last to work.
			for ; time.Since(start) < from; time.Sleep(100 * ms) {
				_ = w.send(j)
			}
			for ; time.Since(start) < until; time.Sleep(100 * ms) {
				w.sendAndCount(j, r)
			}
		})
	}
	return r
}

func (r *tally) percentile(p int) time.Duration {
	if len(r.served) == 0 {
		return 0
	}
	slices.Sort(r.served)
	return r.served[(len(r.served)-1)*p/100]
}

func (r *tally) wantAllServed(t *testing.T, what string, median time.Duration) {
	t.Helper()
	if len(r.served) == 0 || r.refused+r.timedOut > 0 || r.percentile(50) > median {
		t.Errorf("%s: %d served with a median of %v, %d refused, %d timed out; want all served with a median of at most %v",
			what, len(r.served), r.percentile(50), r.refused, r.timedOut, median)
	}
}

func (r *tally) wantServed(t *testing.T, count int, p99 time.Duration) {
	t.Helper()
	if len(r.served) < count || r.percentile(99) > p99 || r.refused <= r.timedOut {
		t.Errorf("%d served with a p99 of %v, %d refused, %d timed out; want %d served within %v, and most others refused",
			len(r.served), r.percentile(99), r.refused, r.timedOut, count, p99)
	}
}
