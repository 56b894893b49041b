package crdt

import (
	"slices"
	"testing"

	"cartwheel/vclock"
)

// In an ordinary bucket, a client can store any bytes under the content type of a counter. The tests in this file store
// well-formed states that no operation produces. Such states must not take quadratic time or memory on the committer.

// repeatedRequest returns a counter whose ledger has n attempts of one request, each with the given number of increments.
func repeatedRequest(n, increments int) *state {
	actor := vclock.Actor{Run: 9, Epoch: 1}
	s := &state{typ: Counter, clock: vclock.Clock{{Actor: actor, Counter: uint64(n)}}}
	for i := n; i > 0; i-- {
		e := ledgerEntry{dot: vclock.Dot{Actor: actor, Counter: uint64(i)}, request: 1}
		for range increments {
			e.increments = increment{amount: 1}.appendTo(e.increments, e.dot)
		}
		s.ledger = append(s.ledger, e)
	}
	return s
}

func TestRepeatedRequestInAPlainValueTakesLinearMemory(t *testing.T) {
	allocated := func(attempts int) uint64 {
		r := newReplica(t, Counter, 1)
		r.put(vclock.Write{ContentType: Counter.ContentType(), Value: repeatedRequest(attempts, 1).encode()})
		r.put(vclock.Write{ContentType: "text/plain"})
		return allocatedBy(func() { r.history.ForKey(7).Observe(nil, r.record.Object, false) })
	}
	if small, large := allocated(50), allocated(500); large > 30*small {
		t.Errorf("a merge allocates %d bytes for 50 attempts, and %d bytes for 500", small, large)
	}
}

func TestDecoderRejectsTwoSharesOfOneActor(t *testing.T) {
	s := repeatedRequest(2, 0)
	for _, e := range slices.Backward(s.ledger) {
		s.entries = append(s.entries, entry{dot: e.dot, payload: share{e.dot.Counter, e.dot.Counter, 1}.encode()})
	}
	if _, err := decodeState(s.encode(), Counter, allSections); err == nil {
		t.Error("the state is accepted, and each of its shares would be compared with all cancellations")
	}
}

// This test compares the binary search with the definition.
func TestAnyIncludes(t *testing.T) {
	var all []cancellation
	for first := range uint64(4) {
		for last := first; last < 4; last++ {
			all = append(all, cancellation{first: first, last: last}, cancellation{first: first, last: last, duplicate: true})
		}
	}
	sortBy(all, compareCancellations)
	for subset := 0; subset < 1<<len(all); subset += 997 {
		var list []cancellation
		for i, c := range all {
			if subset>>i&1 != 0 {
				list = append(list, c)
			}
		}
		kept := withoutNested(slices.Clone(list))
		for _, c := range all {
			if want := slices.ContainsFunc(list, func(d cancellation) bool { return d.includes(&c) }); anyIncludes(kept, &c) != want {
				t.Fatalf("%+v in %+v: want %t", c, list, want)
			}
		}
	}
}
