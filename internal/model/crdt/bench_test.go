package crdt

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"cartwheel/vclock"
)

// newBusyCounter returns a counter whose ledger is full of first attempts.
func newBusyCounter(b *testing.B) *testReplica {
	r := newReplica(b, Counter, 1)
	for i := range ledgerOperations {
		r.apply(`1`, withID(i))
	}
	return r
}

// benchmarkUpdate applies the update to the same record again and again, and includes the call of Observe.
func benchmarkUpdate(b *testing.B, r *testReplica, u *Update) {
	record := r.record
	b.ReportAllocs()
	for b.Loop() {
		r.record, u.RequestID = record, vclock.NewRequestID()
		if applied, err := r.applyUpdate(u); !applied {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(len(r.record.Object.Siblings[0].Value)), "state-bytes")
}

func BenchmarkIncrementWithFullLedger(b *testing.B) {
	benchmarkUpdate(b, newBusyCounter(b), newUpdate(b, Counter, `1`))
}

func BenchmarkAddToLargeSet(b *testing.B) {
	r := newReplica(b, Set, 1)
	r.apply(addAll(0, 10_000))
	benchmarkUpdate(b, r, newUpdate(b, Set, `{"add":"element-00005000+"}`))
}

func BenchmarkAddAllOf40000(b *testing.B) {
	var elements []byte
	for _, n := range rand.New(rand.NewPCG(1, 2)).Perm(40_000) {
		elements = fmt.Appendf(elements, `,"%d"`, n)
	}
	body := `{"add_all":[` + string(elements[1:]) + `]}`

	b.ReportAllocs()
	for b.Loop() {
		newReplica(b, Set, 1).apply(body)
	}
}

func BenchmarkReadCounter(b *testing.B) {
	r, text := newBusyCounter(b), []byte(nil)
	b.ReportAllocs()
	for b.Loop() {
		v, err := Read(Counter, r.record.Object, r.now)
		if err != nil {
			b.Fatal(err)
		}
		text = v.AppendJSON(text[:0])
	}
}

// newSiblings returns a replica with two concurrent states, whose full ledgers have no duplicates.
func newSiblings(b *testing.B, typ Type, body string) *testReplica {
	r, other, _ := newReplicas(b, typ)
	for i := range ledgerOperations {
		r.apply(body, withID(i))
	}
	other.merge(r)
	other.apply(body, withID(1000))
	r.apply(body, withID(1001))
	r.merge(other)
	return r
}

func BenchmarkIncrementWithSiblings(b *testing.B) {
	benchmarkUpdate(b, newSiblings(b, Counter, `1`), newUpdate(b, Counter, `1`))
}

func BenchmarkRemoveWithSiblings(b *testing.B) {
	r := newSiblings(b, Set, `{"add":"a"}`)
	benchmarkUpdate(b, r, newUpdate(b, Set, `{"remove":"a"}`, withContext(r.clock()[:1])))
}
