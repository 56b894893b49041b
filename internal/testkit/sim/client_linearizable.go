package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/model/register"
	"cartwheel/internal/tools/check/linearizable"
	"cartwheel/vclock"
)

const (
	registerClientCount = 4
	// All clients start their requests at multiples of registerTick, so that the requests overlap.
	registerTick        = 250 * time.Millisecond
	maxRegisterAttempts = 4
	leaseDuration       = time.Second
)

// registerTimeouts are the timeouts of the attempts. A node submits a request to the next owner
// after a third of its timeout, so the short ones make several owners propose at the same time.
var registerTimeouts = []time.Duration{
	3 * time.Millisecond, 6 * time.Millisecond, 12 * time.Millisecond, 100 * time.Millisecond,
	500 * time.Millisecond, 500 * time.Millisecond, time.Second, 3 * time.Second,
}

// registerClient reads and writes linearizable keys through random nodes.
type registerClient struct {
	*registers
	id       int
	rng      *rand.Rand
	requests int
	versions map[string]uint64 // the latest version that the client has seen, by key
}

// run sends requests until the deadline.
func (s *registerClient) run(until time.Time) {
	for time.Now().Before(until) {
		s.step()
	}
}

// step waits for the next tick, and then runs one operation. It prefers a key that changes over
// time, so that one key is contended while the others are left alone for a while.
func (s *registerClient) step() {
	time.Sleep(time.Until(time.Now().Truncate(registerTick).Add(registerTick)) + time.Duration(s.rng.IntN(3000))*time.Microsecond)
	slot := int(time.Now().Unix()/3) % registerSlots
	if s.rng.IntN(3) == 0 {
		slot = s.rng.IntN(registerSlots)
	}
	s.requests++
	h, key := s.currentKey(slot)
	r := linearizable.Request{Key: key, Kind: linearizable.Put, Value: fmt.Sprintf("r%d-%d", s.id, s.requests)}
	deletes := 10
	if s.c.plan.reaps {
		deletes = 25
	}
	switch roll := s.rng.IntN(100); {
	case roll < 30:
		r = linearizable.Request{Key: key}
	case roll < 30+deletes:
		r.Kind, r.Value = linearizable.Delete, ""
		r.IfVersion = s.versions[key] * uint64(s.rng.IntN(2))
	case roll < 85:
		r.IfVersion = s.versions[key]
		r.IfAbsent, r.Expires = r.IfVersion == 0, s.rng.IntN(4) == 0
	case roll < 90:
		r.IfAbsent, r.Expires = true, true
	}
	if result := s.send(h.Begin(s.id, r), r); result.Outcome == linearizable.OK && r.Kind == linearizable.Delete {
		delete(s.versions, key)
	} else if result.IsDefinite() {
		s.versions[key] = result.Version
	}
}

// send makes the attempts of an operation under one request id, and returns the last result. It
// sometimes gives up early, and sometimes repeats a write that was acknowledged.
func (s *registerClient) send(op *linearizable.Operation, r linearizable.Request) (result linearizable.Result) {
	request := casRequest(r)
	var first clockState
	for request.Attempt = 1; request.Attempt <= maxRegisterAttempts; request.Attempt++ {
		active := s.c.activeMachines()
		via := active[s.rng.IntN(len(active))]
		s.c.machines[via].disk.freeze.waitForThaw()
		if clocks := s.c.clockStateAt(via); request.Attempt == 1 {
			first = clocks
		} else if !s.isRetryRecognized(r, first, clocks) {
			continue
		}
		request.Timeout = registerTimeouts[s.rng.IntN(len(registerTimeouts))]
		// The history may be checked at any moment, and a retry may follow an attempt that was not
		// applied. Such an attempt is therefore recorded last.
		if result, _ = s.c.attempt(via, request, r.Expires); result.Outcome == linearizable.NotApplied {
			defer op.Record(result)
		} else {
			op.Record(result)
		}
		resend := result.Outcome == linearizable.OK && s.rng.IntN(10) == 0
		if r.Kind == linearizable.Get || result.IsDefinite() && !resend || s.rng.IntN(10) == 0 {
			break
		}
		time.Sleep(time.Duration(s.rng.IntN(200)) * time.Millisecond)
	}
	return result
}

// clockState describes the wall clocks when a node receives an attempt.
type clockState struct {
	leap int64
	skew int64 // of the wrong machine, if that clock has been no minority
}

func (c *Cluster) clockStateAt(via int) clockState {
	s := clockState{leap: c.machines[via].clock.leap.Load()}
	if c.hasUnopposedClock.Load() {
		s.skew = c.wrongMachine().clock.offset.Load()
	}
	return s
}

// isRetryRecognized reports whether Cartwheel promises to recognize a retry. A write without a
// version condition needs a majority of right clocks. No write is recognized after its key was reaped,
// which can happen early if most clocks leap.
func (s *registerClient) isRetryRecognized(r linearizable.Request, first, now clockState) bool {
	if s.c.plan.reaps {
		return first == now && now.skew == 0
	}
	return r.IfVersion != 0 || first.skew == 0 && now.skew == 0
}

// casRequest converts a request of the history, and gives it a new request id.
func casRequest(r linearizable.Request) cas.Request {
	request := cas.Request{Key: registerKey(r.Key), ID: vclock.NewRequestID(), Attempt: 1, Timeout: time.Second}
	switch r.Kind {
	case linearizable.Put:
		request.Kind, request.Value = register.Put, register.Value{ContentType: "text/plain", Body: []byte(r.Value)}
	case linearizable.Delete:
		request.Kind = register.Delete
	}
	if r.IfAbsent {
		request.Conditions = []register.Condition{{Negated: true}}
	} else if r.IfVersion != 0 {
		request.Conditions = []register.Condition{{Versions: []uint64{r.IfVersion}}}
	}
	return request
}

// attempt sends one attempt to the node of a machine. The error explains a result that is not
// definite.
func (c *Cluster) attempt(via int, request cas.Request, expires bool) (linearizable.Result, error) {
	request.Timeout += c.travelTime()
	m := c.machines[via]
	n, incarnation := c.runningNode(via)
	if n == nil {
		return linearizable.Result{Outcome: linearizable.NotApplied}, errors.New("the node is down")
	}
	if expires {
		view := n.View()
		if view == nil {
			return linearizable.Result{Outcome: linearizable.NotApplied}, errors.New("the node has not joined")
		}
		if err := view.Clock.Confirm(); err != nil {
			return linearizable.Result{Outcome: linearizable.NotApplied}, err
		}
		request.Value.Expiry = view.Clock.Now().Add(leaseDuration).UnixMilli()
	}
	response, err := n.Linearizable().Do(context.Background(), request)
	m.disk.freeze.waitForThaw()
	if _, current := c.runningNode(via); current != incarnation {
		return linearizable.Result{}, errors.New("the node has stopped")
	}
	if e, ok := errors.AsType[*cas.UnavailableError](err); ok && !e.MayBeApplied {
		return linearizable.Result{Outcome: linearizable.NotApplied}, errors.Join(e.Causes...)
	} else if err != nil {
		return linearizable.Result{}, err
	}
	result := linearizable.Result{Outcome: linearizable.OK, Version: response.Version}
	switch {
	case response.Outcome == register.Read && response.Value != nil:
		result.Value = string(response.Value.Body)
	case response.Outcome == register.Read, response.Outcome == register.NotFound:
		result.Outcome = linearizable.NotFound
	case response.Outcome == register.Refused:
		result.Outcome = linearizable.Refused
	case response.Outcome == register.Forgotten:
		return linearizable.Result{}, errors.New("the key may have forgotten the request")
	case response.Outcome == register.Reused:
		c.t.Errorf("key %s: a request id that no other request has is reported as reused", request.Key.Key)
		return linearizable.Result{}, errors.New("the request id is reused")
	}
	return result, nil
}
