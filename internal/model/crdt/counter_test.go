package crdt

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"
)

func TestOverflow(t *testing.T) {
	for _, c := range []struct{ limit, outward, inward, doubled string }{
		{fmt.Sprint(math.MaxInt64), `1`, `-1`, `18446744073709551613`},
		{fmt.Sprint(math.MinInt64), `-1`, `1`, `-18446744073709551615`},
	} {
		a, b, other := newReplicas(t, Counter)
		a.apply(c.limit)
		a.wantRejected(ErrInvalid, "would overflow a signed 64-bit integer", c.outward)
		other.merge(a)
		other.wantRejected(ErrInvalid, "would overflow", c.outward) // The share would fit, but the sum would not.
		// Concurrent increments exceed 64 bits. The sum stays exact, and may move only towards zero.
		b.apply(c.limit)
		other.merge(b)
		other.wantRejected(ErrInvalid, "would overflow", c.outward)
		other.apply(`0`)
		other.apply(c.inward)
		other.wantValue(c.doubled)
		if _, err := other.read().AsOperation(); !errors.Is(err, ErrInvalid) {
			t.Errorf("AsOperation: %v", err)
		}
	}
}

func TestOverflowOfAShareNamesItsField(t *testing.T) {
	a, b, _ := newReplicas(t, Map)
	a.apply(`{"update":{"n_counter":9223372036854775807}}`)
	b.apply(`{"update":{"n_counter":-100}}`)
	a.merge(b)
	a.wantRejected(ErrInvalid, "adding 1 to the field 'n_counter'", `{"update":{"a_counter":1,"n_counter":1}}`)
	a.apply(`{"remove":"n_counter","update":{"n_counter":1}}`)
	a.wantValue(`{"n_counter":1}`)
}

func TestCounterSizeFollowsRestarts(t *testing.T) {
	r := newReplica(t, Counter, 1)
	size := func() int { return len(r.record.Object.Siblings[0].Value) }
	for i := range 2000 {
		r.at(time.Duration(i)*time.Millisecond).apply(`1`, withID(i))
	}
	full := size()
	if full > 6<<10 {
		t.Errorf("one actor and a full ledger take %d bytes", full)
	}
	const restarts = 100
	for i := range restarts {
		r.restart(uint64(i + 2))
		r.apply(`1`, withID(2000+i))
	}
	if perActor := (size() - full) / restarts; perActor > 30 {
		t.Errorf("an actor takes %d bytes", perActor)
	}
	r.wantValue(`2100`)
	t.Logf("%d bytes after 2,000 increments, and %d after %d restarts", full, size(), restarts)
	if r.at(2 * ledgerAge).apply(`1`); size() > 30*restarts {
		t.Errorf("the counter takes %d bytes after a quiet day", size())
	}
}

func TestLedgerSeparatesATotalFromAllOperationsThatItHolds(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1000`)
	read := withContext(r.clock())
	for range ledgerOperations {
		r.apply(`1`)
	}
	r.apply(deleteKey, read)
	r.wantValue(fmt.Sprint(ledgerOperations))
}

func TestCancellationsAreDroppedWhenTheirActorCannotContinue(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`5`)
	b.merge(a)
	if b.apply(deleteKey); len(b.state().cancelled) != 1 {
		t.Fatalf("another actor's share has the cancellations %v", b.state().cancelled)
	}
	a.merge(b)
	a.apply(`1`)
	b.merge(a)
	if b.apply(`1`); len(b.state().cancelled) != 0 {
		t.Errorf("after a new share, the cancellations are %v", b.state().cancelled)
	}
	b.wantValue(`2`)
}

// incrementFields returns the operation that increments n counters of a map.
func incrementFields(n int, amount int64) string {
	var fields []string
	for i := range n {
		fields = append(fields, fmt.Sprintf(`"%04d_counter":%d`, i, amount))
	}
	return `{"update":{` + strings.Join(fields, ",") + `}}`
}

func TestRemovalOfManySharesKeepsNoTotal(t *testing.T) {
	a, b, _ := newReplicas(t, Map)
	a.apply(incrementFields(2000, 1000))
	b.merge(a)
	b.apply(deleteKey)
	a.apply(incrementFields(1, 1))
	wantMerged(a, b, `{"0000_counter":1}`)
}

func TestRemovedSharesCountTowardsTheSizeLimit(t *testing.T) {
	a, b, _ := newReplicas(t, Map)
	a.apply(incrementFields(2000, 1))
	b.merge(a)
	b.maxBytes = 10_000
	b.apply(deleteKey)
	b.wantRejected(ErrTooLarge, "move it to a new key", incrementFields(1, 1))
}

func TestCombiningDuplicatesKeepsTheValue(t *testing.T) {
	const fields, rounds = 100, 25
	for name, amount := range map[string]int64{"small amounts": 1, "amounts whose sum overflows": math.MaxInt64 / 3} {
		t.Run(name, func(t *testing.T) {
			a, b, c := newReplicas(t, Map)
			for i := range rounds {
				// Both replicas apply the same request. Each then takes most of it back with a request of its own.
				for _, r := range []*testReplica{a, b} {
					r.apply(incrementFields(fields, amount), withID(i))
				}
				b.apply(incrementFields(fields, 1-amount))
				c.merge(a)
				c.merge(b)
				want := strings.TrimSuffix(strings.TrimPrefix(incrementFields(fields, int64(i+1)), `{"update":`), `}`)
				if amount > 1 {
					// The share of a must not overflow either, so the total changes.
					a.apply(incrementFields(fields, -amount))
					c.merge(a)
					want = jsonOf(c.read())
				}
				c.wantValue(want)
				c.apply(`{}`)
				c.wantValue(want)
				if n := len(c.state().cancelled); n > 1024 {
					t.Fatalf("there are %d cancellations after round %d", n, i)
				}
			}
		})
	}
}
