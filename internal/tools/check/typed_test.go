package check

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

// Each case is a small history, its expected kinds of violations, and its result. See parseHistory
// for the syntax.
func TestVerifyDataTypes(t *testing.T) {
	const counter, set = "typed-counter", "typed-set"
	for _, c := range []struct{ name, load, history, kinds, result string }{
		{"exact", counter, "w 1.1 0-1; w 2.1 0-1; r -1.1 8-9 final=1 value=2", "", "exact"},
		{"an increment is lost", counter, "w 1.1 0-1; w 2.1 0-1; r -1.1 8-9 final=1 value=1", "lost", "wrong"},
		{"the counter is missing", counter, "w 1.1 0-1; r -1.1 8-9 final=1", "lost", "wrong"},
		{"an increment counts twice", counter, "w 1.1 0-1; r -1.1 8-9 final=1 value=2", "overcounted", "wrong"},
		{"a rejected increment counts", counter, "w 1.1 0-1; w 1.2 2-3 bad; r -1.1 8-9 final=1 value=2", "overcounted", "wrong"},
		{"a retry counts once", counter, "w 1.1 0-1; w 1.2 2-3 ?; retry 1.2 5-6; r -1.1 8-9 final=1 value=2", "", "exact"},
		{"a retry counts again", counter, "w 1.1 0-1; w 1.2 2-3 ?; retry 1.2 5-6; r -1.1 8-9 final=1 value=3", "overcounted", "wrong"},
		{"a retry is dropped", counter, "w 1.1 0-1; w 1.2 2-3 ?; retry 1.2 5-6; r -1.1 8-9 final=1 value=1", "lost", "wrong"},
		{"at the lower bound", counter, "w 1.1 0-1; w 1.2 2-3 ?; retry 1.2 5-6 bad; r -1.1 8-9 final=1 value=1", "unverified", "unverified"},
		{"at the upper bound", counter, "w 1.1 0-1; w 1.2 2-3 ?; r -1.1 8-9 final=1 value=2", "unverified", "unverified"},
		{"above the upper bound", counter, "w 1.1 0-1; w 1.2 2-3 ?; r -1.1 8-9 final=1 value=3", "unverified overcounted", "wrong"},
		{"errors in two keys do not cancel out", counter,
			"w 1.1 0-1; w 1.2 2-3 key=l; r -1.1 8-9 final=1 value=2; r -1.2 8-9 final=1 key=l", "overcounted lost", "wrong"},
		{"only the last round counts", counter, "w 1.1 0-1; r 2.1 2-3 value=2; r -1.1 6-7 final=1 value=2; r -1.2 8-9 final=2 value=1", "", "exact"},
		{"counters diverge", counter, "w 1.1 0-1; r -1.1 8-9 final=1 value=1; r -1.2 8-9 final=1 value=2", "diverged", "unverified"},
		{"a strict read is too low", counter, "w 1.1 0-1 strict; r 2.1 2-3 weak; r 2.2 4-5 strict; r -1.1 8-9 final=1 value=1", "stale", "exact"},
		{"nothing is acknowledged", counter, "w 1.1 0-1 bad; r -1.1 8-9 final=1", "unverified", "unverified"},

		{"added and removed", set, "w 1.1 0-1; w 1.2 2-3; w 1.3 4-5 remove=1.1; r -1.1 8-9 final=1 e=1.2", "", "exact"},
		{"an add is lost", set, "w 1.1 0-1; w 1.2 2-3; r -1.1 8-9 final=1 e=1.2", "lost", "wrong"},
		{"a rejected remove takes effect", set, "w 1.1 0-1; w 1.2 2-3 remove=1.1 bad; r -1.1 8-9 final=1", "lost", "wrong"},
		{"an element comes back", set, "w 1.1 0-1; w 1.2 2-3 remove=1.1; r -1.1 8-9 final=1 e=1.1", "resurrected", "wrong"},
		{"a retried add outlives a remove", set, "w 1.1 0-1 ?; w 2.1 2-3 remove=1.1; retry 1.1 5-6; r -1.1 8-9 final=1 e=1.1", "", "allowed"},
		{"an add during a fault outlives a remove", set, "w 1.1 2-3; w 1.2 4-5 remove=1.1; fault -2.1 3-6; r -1.1 8-9 final=1 e=1.1", "", "allowed"},
		{"an add before a fault comes back", set,
			"w 1.1 0-1; w 1.2 4-5 remove=1.1; fault -2.1 3-6; r -1.1 8-9 final=1 e=1.1", "resurrected", "wrong"},
		{"a remove is unknown", set, "w 1.1 0-1; w 1.2 2-3 remove=1.1 ?; r -1.1 8-9 final=1", "unverified", "unverified"},
		{"an element is invented", set, "w 1.1 0-1; r -1.1 8-9 final=1 e=1.1,7.7", "unwritten", "wrong"},
		{"a rejected add takes effect", set, "w 1.1 0-1; w 1.2 2-3 bad; r -1.1 8-9 final=1 e=1.1,1.2", "refused", "wrong"},
		{"sets diverge", set, "w 1.1 0-1; r -1.1 8-9 final=1 e=1.1; r -1.2 8-9 final=1", "diverged", "unverified"},
		{"strict reads are too old", set, "w 1.1 0-1 strict; r 2.1 2-3 strict; w 1.2 4-5 strict remove=1.1; " +
			"r 2.2 6-7 weak e=1.1; r 2.3 6-7 strict e=1.1; r -1.1 8-9 final=1", "stale resurrected", "exact"},
	} {
		report, err := Verify(parseHistory(t, c.load, strings.ReplaceAll(c.history, ";", "\n")))
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		var kinds []string
		for _, v := range report.Violations {
			kinds = append(kinds, v.Kind)
		}
		if result := report.Workloads[0].Typed.Result; strings.Join(kinds, " ") != c.kinds || result != c.result {
			t.Errorf("%s: the result is %s with %v, want %s with %q", c.name, result, report.Violations, c.result, c.kinds)
		}
	}
	if _, err := Verify(parseHistory(t, counter, "w 1.1 0-1 ?\nretry 1.2 5-6")); err == nil {
		t.Error("the retry of a write that does not exist was accepted")
	}
}

// unreliableTypedStore has one copy of each counter and set. Until healedAt, it loses half of the
// requests or their responses.
type unreliableTypedStore struct {
	mu       sync.Mutex
	rng      *rand.Rand
	healedAt time.Time
	// If forgetsRequests is set, every attempt is applied.
	forgetsRequests bool
	applied         map[string]bool // by request id
	counters        map[client.Key]int
	sets            map[client.Key]map[string]bool
}

func (s *unreliableTypedStore) Apply(_ context.Context, key client.Key, op client.Operation, opts client.ApplyOptions) (*client.TypedValue, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fails := time.Now().Before(s.healedAt) && s.rng.IntN(2) == 0
	if fails && s.rng.IntN(2) == 0 {
		return nil, context.DeadlineExceeded
	}
	if !s.applied[opts.RequestID] || s.forgetsRequests {
		s.applied[opts.RequestID] = true
		switch op := op.(type) {
		case client.CounterOp:
			s.counters[key] += int(op)
		case client.SetOp:
			if s.sets[key] == nil {
				s.sets[key] = map[string]bool{}
			}
			for _, e := range op.Add {
				s.sets[key][e] = true
			}
			for _, e := range op.Remove {
				delete(s.sets[key], e)
			}
		}
	}
	if fails {
		return nil, context.DeadlineExceeded
	}
	return &client.TypedValue{}, nil
}

func (s *unreliableTypedStore) GetTyped(_ context.Context, key client.Key, _ client.TypedGetOptions) (*client.TypedValue, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if key.Type == "counters" {
		return &client.TypedValue{Type: client.TypeCounter, JSON: fmt.Append(nil, s.counters[key])}, nil
	}
	elements, err := json.Marshal(slices.Sorted(maps.Keys(s.sets[key])))
	return &client.TypedValue{Type: client.TypeSet, JSON: elements, Context: "context"}, err
}

// The run resolves every unknown outcome, so its result is exact unless the store applies retries.
func TestTypedWorkloadsRetryUntilAcknowledged(t *testing.T) {
	for forgets, result := range map[bool]string{false: resultExact, true: resultWrong} {
		synctest.Test(t, func(t *testing.T) {
			cfg := simConfig(t, 1)
			cfg.Workloads, cfg.Keys = TypedWorkloads(), 2
			r, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			s := &unreliableTypedStore{
				rng: rand.New(rand.NewPCG(1, 2)), healedAt: time.Now().Add(cfg.For + time.Second/2), forgetsRequests: forgets,
				applied: map[string]bool{}, counters: map[client.Key]int{}, sets: map[client.Key]map[string]bool{},
			}
			r.endpoints, r.clients = []*endpoint{{typed: s, name: "a"}, {typed: s, name: "b"}}, nil
			report, _, err := r.recordAndVerify(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, w := range report.Workloads {
				got, result := w.Typed, result
				if forgets && got.DataType == "set" {
					result = resultAllowed // Only the retried adds bring elements back.
				}
				if got.Result != result || got.Unknown != 0 || got.Acknowledged != w.Writes || got.RetriedAfter != w.Writes-w.Acknowledged ||
					got.RetriedAfter == 0 || got.Retries <= got.RetriedAfter || (got.Removes > 0) != (got.DataType == "set") {
					t.Errorf("%s, with a store that forgets requests (%t): %+v after %+v", w.Name, forgets, got, w.Counts)
				}
			}
			if sum := report.Workloads[0].Typed; report.Clean == forgets || (sum.Total > int64(sum.Acknowledged)) != forgets {
				t.Errorf("with a store that forgets requests (%t): %+v, violations %v", forgets, sum, report.Kinds)
			}
		})
	}
}
