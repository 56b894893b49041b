package linearizable

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// call is a request with the results of its attempts.
type call struct {
	request Request
	results []Result
}

var unknown, notApplied, notFound = Result{Outcome: Unknown}, Result{Outcome: NotApplied}, Result{Outcome: NotFound}

func ok(version uint64) Result      { return Result{Outcome: OK, Version: version} }
func refused(version uint64) Result { return Result{Outcome: Refused, Version: version} }

func put(value string, r ...Result) call { return call{Request{Kind: Put, Value: value}, r} }
func del(r ...Result) call               { return call{Request{Kind: Delete}, r} }
func missing() call                      { return call{Request{}, []Result{notFound}} }

func read(value string, version uint64) call {
	return call{Request{}, []Result{{Outcome: OK, Version: version, Value: value}}}
}

func (c call) ifAbsent() call          { c.request.IfAbsent = true; return c }
func (c call) ifVersion(v uint64) call { c.request.IfVersion = v; return c }
func (c call) expiring() call          { c.request.Expires = true; return c }
func (c call) on(key string) call      { c.request.Key = key; return c }

// sequence returns a history in which each call ends before the next one starts.
func sequence(calls ...call) *History {
	h := new(History)
	for _, c := range calls {
		op := h.Begin(0, c.request)
		for _, r := range c.results {
			op.Record(r)
		}
	}
	return h
}

func TestSequentialHistories(t *testing.T) {
	for want, histories := range map[Conclusion]map[string][]call{
		Linearizable: {
			"every kind of request": {
				missing(), del(notFound), put("a", ok(1)).ifAbsent(), put("b", refused(1)).ifAbsent(), put("c", ok(5)).ifVersion(1),
				del(refused(5)).ifVersion(1), read("c", 5), del(ok(6)), put("d", refused(0)).ifVersion(5),
			},
			"keys are independent":            {put("a", ok(7)).on("x"), missing().on("y"), put("b", ok(1)).on("y")},
			"an unknown write never applies":  {put("a", unknown), missing()},
			"an unknown write applies late":   {put("a", unknown), missing(), put("b", ok(1)), read("a", 2)},
			"a write without any result":      {put("a"), read("a", 2)},
			"not applied after unknown":       {put("a", unknown, notApplied), read("a", 1)},
			"a refusal reveals a write":       {put("a", unknown), put("b", refused(3)).ifAbsent(), del(ok(4)).ifVersion(3)},
			"two unknown writes in a row":     {put("a", ok(1)), put("b", unknown).ifAbsent(), del(unknown), read("b", 3)},
			"a lease vanishes":                {put("a", ok(1)).expiring(), read("a", 1), put("b", ok(3)).ifAbsent()},
			"an unknown lease hides a value":  {put("a", ok(1)), put("b", unknown).expiring(), missing()},
			"a resent write keeps its result": {put("a", ok(1), unknown, ok(1))},
			"a failed read":                   {{Request{}, []Result{unknown}}},
		},
		Violated: {
			"stale read":                             {put("a", ok(1)), put("b", ok(2)), read("a", 1)},
			"lost write":                             {put("a", ok(1)), missing()},
			"wrong value":                            {put("a", ok(1)), read("b", 1)},
			"wrong version":                          {put("a", ok(1)), read("a", 2)},
			"two creates win":                        {put("a", ok(1)).ifAbsent(), put("b", ok(2)).ifAbsent()},
			"two swaps win":                          {put("a", ok(1)), put("b", ok(2)).ifVersion(1), put("c", ok(3)).ifVersion(1)},
			"refusal without a reason":               {put("a", ok(1)), put("b", refused(1)).ifVersion(1)},
			"refusal without a condition":            {put("a", refused(0))},
			"a version is used twice":                {put("a", ok(1)), put("b", ok(1))},
			"versions restart after a delete":        {put("a", ok(4)), del(ok(5)), put("b", ok(5))},
			"versions restart after an expiry":       {put("a", ok(4)).expiring(), missing(), put("b", ok(2))},
			"an unknown write has a low version":     {put("a", unknown), put("b", ok(5)), read("a", 4)},
			"a delete of nothing is applied":         {del(ok(1))},
			"a write that was not applied":           {put("a", notApplied, notApplied), read("a", 1)},
			"a refused retry takes effect":           {put("a", ok(1)), put("b", unknown, refused(1)).ifAbsent(), del(ok(2)), read("b", 3)},
			"an unknown write applies twice":         {put("a", unknown), read("a", 1), put("b", ok(2)), read("a", 3)},
			"an unknown write is undone":             {put("a", unknown), read("a", 1), missing()},
			"an unknown write ignores its condition": {put("a", ok(1)), put("b", unknown).ifAbsent(), read("b", 2)},
			"a read from the future":                 {read("a", 1), put("a", unknown)},
			"a lease comes back":                     {put("a", ok(1)).expiring(), missing(), read("a", 1)},
			"a resent write is applied again":        {put("a", ok(1), ok(2))},
		},
	} {
		for name, calls := range histories {
			if report := sequence(calls...).Check(Limits{}); report.Conclusion() != want {
				t.Errorf("%s: the history is %v %v, want %v", name, report.Conclusion(), report.Violations, want)
			}
		}
	}
}

func TestRetriesAreOneOperation(t *testing.T) {
	h := new(History)
	write := h.Begin(0, Request{Kind: Put, Value: "a"})
	write.Record(unknown)
	h.Begin(1, Request{}).Record(notFound)
	h.Begin(1, Request{}).Record(Result{Outcome: OK, Version: 1, Value: "a"})
	write.Record(ok(1))
	if r := h.Check(Limits{}); r.Conclusion() != Linearizable || r.Operations != 3 || r.Retried != 1 || r.Unknown != 0 {
		t.Errorf("report %+v", r)
	}
}

func TestLimitGivesNoConclusion(t *testing.T) {
	for _, last := range []call{read("b", 2), read("a", 1)} {
		r := sequence(put("a", ok(1)), put("b", ok(2)), last).Check(Limits{Steps: 2})
		if r.Conclusion() != Undecided || len(r.Undecided) != 1 {
			t.Errorf("with too few steps, the report is %+v", r)
		}
	}
}

func TestViolationAmongManyUnknownWrites(t *testing.T) {
	var calls []call
	for i := range uint64(30) {
		calls = append(calls, put(fmt.Sprint("u", i), unknown), del(unknown), put(fmt.Sprint(i), ok(i+1)), read(fmt.Sprint(i), i+1))
	}
	r := sequence(append(calls, read("7", 8))...).Check(Limits{Steps: 2_000_000})
	if r.Conclusion() != Violated || !strings.HasSuffix(r.Violations[0].Reason, `get: ok, "7", version 8`) {
		t.Fatalf("the history is %v: %v", r.Conclusion(), r.Violations)
	}
	var page strings.Builder
	if err := r.Violations[0].Visualize(&page); err != nil || !strings.Contains(page.String(), "version 30") {
		t.Errorf("the visualization lacks the operations; error: %v", err)
	}
}

// hasOrder reports by exhaustive search whether sequential calls are linearizable. pending holds the earlier calls whose
// outcome is unknown.
func hasOrder(g register, pending, calls []call) bool {
	if len(calls) == 0 {
		return true
	}
	if !calls[0].results[0].IsDefinite() {
		return hasOrder(g, append(slices.Clone(pending), calls[0]), calls[1:])
	}
	for i, c := range pending {
		if next, ok := g.apply(c.request, unknown); ok && hasOrder(next, slices.Delete(slices.Clone(pending), i, i+1), calls) {
			return true
		}
	}
	next, ok := g.apply(calls[0].request, calls[0].results[0])
	return ok && hasOrder(next, pending, calls[1:])
}

func TestPruningKeepsTheConclusion(t *testing.T) {
	rng, conclusions := rand.New(rand.NewPCG(1, 2)), map[bool]int{}
	for range 3000 {
		var calls []call
		for i := range uint64(7) {
			version, value := 1+rng.Uint64N(i+1), fmt.Sprint(rng.IntN(2))
			c := []call{
				put(value, unknown), put(value, unknown).ifAbsent(), put(value, unknown).ifVersion(version), put(value, unknown).expiring(),
				del(unknown), del(unknown).ifVersion(version), put(value, ok(i+1)), put(value, ok(i+1)).ifAbsent(), del(ok(i + 1)),
				put(value, refused(version)).ifAbsent(), read(value, version), missing(),
			}
			calls = append(calls, c[rng.IntN(len(c))])
		}
		want := hasOrder(register{}, nil, calls)
		if got := sequence(calls...).Check(Limits{}).Conclusion(); (got == Linearizable) != want {
			t.Fatalf("the history %v is %v, but the exhaustive search disagrees", calls, got)
		}
		conclusions[want]++
	}
	if conclusions[true] < 300 || conclusions[false] < 300 {
		t.Errorf("the random histories are one-sided: %v", conclusions)
	}
}

// Conclusion is the result of a check.
type Conclusion uint8

const (
	Undecided Conclusion = iota // the search has reached its limits, so the history may or may not be linearizable
	Linearizable
	Violated
)

func (v Conclusion) String() string {
	return [...]string{Undecided: "undecided", Linearizable: "linearizable", Violated: "not linearizable"}[v]
}

// Conclusion returns Linearizable only if every key was found to be linearizable.
func (r Report) Conclusion() Conclusion {
	switch {
	case len(r.Violations) > 0:
		return Violated
	case len(r.Undecided) > 0:
		return Undecided
	}
	return Linearizable
}
