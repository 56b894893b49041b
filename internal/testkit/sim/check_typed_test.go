package sim

import (
	"maps"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// typedScript builds the history of one typed key, to test the checker. Each request and read takes
// its own second, and a request has one dot and is acknowledged by two of three owners.
type typedScript struct {
	h      *History
	k      *typedKey
	second int
	dots   map[vclock.RequestID][]vclock.Dot // the ledger
}

func (s *typedScript) request(q typedRequest) *typedRequest {
	s.second++
	at := atSecond(s.second)
	q.id, q.start, q.end, q.acked, q.receipt, q.mayBeWritten = testID(byte(s.second)), at, at, at, ownerReceipt(2), true
	s.k.requests = append(s.k.requests, &q)
	s.applyAgain(&q)
	return &q
}

// applyAgain gives a request another dot, which no earlier read covers.
func (s *typedScript) applyAgain(q *typedRequest) {
	s.second++
	s.dots[q.id] = append(s.dots[q.id], vclock.Dot{Actor: vclock.Actor{Run: 1}, Counter: uint64(s.second)})
}

func (s *typedScript) add(items ...item) *typedRequest { return s.request(typedRequest{adds: items}) }

func (s *typedScript) remove(target string, source *typedRead) *typedRequest {
	return s.request(typedRequest{write: write{minOwnersRead: 2}, target: target, source: source})
}

// value returns a value that has each item as often as it is given.
func (s *typedScript) value(items ...item) *typedRead {
	s.second++
	r := &typedRead{
		read: read{start: atSecond(s.second), end: atSecond(s.second), receipt: ownerReceipt(1)}, counts: map[item]int{},
		clock:  vclock.Clock{{Actor: vclock.Actor{Run: 1}, Counter: uint64(s.second)}},
		dotsOf: func(id vclock.RequestID) []vclock.Dot { return s.dots[id] },
	}
	for _, i := range items {
		r.counts[i]++
	}
	return r
}

// read adds a read from the given number of owners.
func (s *typedScript) read(owners int, items ...item) {
	r := s.value(items...)
	r.receipt, s.k.reads = ownerReceipt(owners), append(s.k.reads, r)
}

// loseDisk makes q a request with one durable replica, and then loses a disk.
func (s *typedScript) loseDisk(q *typedRequest) {
	q.receipt = quorum.Receipt{Replicas: 1, Primaries: 1, Durable: 1, N: 3}
	s.h.losses = append(s.h.losses, loss{at: atSecond(s.second)})
}

// reap removes all requests so far from the ledger.
func (s *typedScript) reap() { s.h.reaps = true; clear(s.dots) }

func (s *typedScript) restoreStaleStore() {
	s.h.staleStores = append(s.h.staleStores, atSecond(s.second))
}

func TestCheckTyped(t *testing.T) {
	const lost, back = "an acknowledged operation is lost", "a removed operation has come back"
	a, b, shared := item{"f_counter", 0}, item{"f_counter", 1}, item{name: "e"}
	unknown := func(q *typedRequest) *typedRequest { q.acked = time.Time{}; return q }
	unwritten := func(q *typedRequest) { unknown(q).mayBeWritten = false }
	type script = *typedScript
	for _, c := range []struct {
		name  string
		run   func(s script)
		final []item
		want  string // a part of the only violation, or "" for none
	}{
		{"counts once", func(s script) { s.add(a); s.add(b) }, []item{a, b}, ""},
		{"counts twice", func(s script) { s.applyAgain(s.add(a)) }, []item{a, a}, "counts 2 times"},
		{"lost", func(s script) { s.add(a); s.add(b) }, []item{b}, lost},
		{"never written", func(s script) {}, []item{a}, "no request has written it"},
		{"unknown outcomes", func(s script) { unknown(s.add(a)); unknown(s.add(b)) }, []item{a}, ""},
		{"unknown outcome counts twice", func(s script) { unknown(s.add(a)) }, []item{a, a}, "counts 2 times"},
		{"unwritten counts", func(s script) { unwritten(s.add(a)) }, []item{a}, "reported as not written"},
		{"only replica is lost", func(s script) { s.loseDisk(s.add(a)) }, nil, ""},
		{"one of two replicas is lost", func(s script) { s.add(a); s.loseDisk(s.add(b)) }, nil, lost},
		{"reported loss", func(s script) { s.add(a); s.h.recordTypedLoss() }, nil, ""},
		{"counts twice after a reported loss", func(s script) { s.add(a); s.h.recordTypedLoss() }, []item{a, a}, "counts 2 times"},

		{"delete keeps what it has not seen", func(s script) { s.add(a); s.add(b); s.remove("", s.value(a)) }, []item{b}, ""},
		{"delete removes what it has not seen", func(s script) { s.add(a); s.add(b); s.remove("", s.value(a)) }, nil, lost},
		{"deleted increment returns", func(s script) { s.add(a); s.remove("", s.value(a)) }, []item{a}, back},
		{"remove of another field", func(s script) { s.add(a); s.remove("g_counter", s.value(a)) }, nil, lost},
		{"unknown delete is applied", func(s script) { s.add(a); unknown(s.remove("", s.value(a))) }, nil, ""},
		{"unknown delete is not applied", func(s script) { s.add(a); unknown(s.remove("", s.value(a))) }, []item{a}, ""},
		{"unwritten delete is applied", func(s script) { s.add(a); unwritten(s.remove("", s.value(a))) }, nil, lost},
		{"delete is lost with its disk", func(s script) { s.add(a); s.loseDisk(s.remove("", s.value(a))) }, []item{a}, ""},
		{"no context removes earlier operations", func(s script) { s.add(a); s.remove("", nil) }, nil, ""},
		{"no context misses an earlier operation", func(s script) { s.add(a); s.remove("", nil) }, []item{a}, back},
		{"no context and no overlap", func(s script) { s.add(a); s.remove("", nil).minOwnersRead = 1 }, []item{a}, ""},
		{"no context removes a later operation", func(s script) { s.remove("", nil); s.add(a) }, nil, lost},
		{"second dot of a delete without a context is late", func(s script) { d := s.remove("", nil); s.add(a); s.applyAgain(d) }, nil, ""},
		{"unknown delete without a context is late", func(s script) { unknown(s.remove("", nil)); s.add(a) }, nil, ""},
		{"second dot of an increment outlives the delete", func(s script) { q := s.add(a); s.remove("", s.value(a)); s.applyAgain(q) }, []item{a}, back},
		{"second dot of an add outlives the delete", func(s script) {
			s.k.typ = crdt.Set
			q := s.add(a)
			s.remove("", s.value(a))
			s.applyAgain(q)
		}, []item{a}, ""},
		{"delete has seen both dots", func(s script) { s.k.typ = crdt.Set; s.applyAgain(s.add(a)); s.remove("", s.value(a)) }, []item{a}, back},

		{"add wins", func(s script) { s.add(a, shared); s.add(b, shared); s.remove("e", s.value(a, shared)) }, []item{a, b, shared}, ""},
		{"remove wins", func(s script) { s.add(a, shared); s.add(b, shared); s.remove("e", s.value(a, shared)) }, []item{a, b}, lost},
		{"all adds were covered", func(s script) { s.add(a, shared); s.add(b, shared); s.remove("e", s.value(a, b, shared)) }, []item{a, b, shared}, back},

		{"stale store updates a reaped key", func(s script) {
			s.add(a)
			s.remove("", s.value(a))
			s.reap()
			s.restoreStaleStore()
			s.add(b)
		}, []item{a, b}, ""},
		{"stale store without an update", func(s script) { s.add(a); s.remove("", s.value(a)); s.reap(); s.restoreStaleStore() }, []item{a}, back},
		{"reaping without a stale store", func(s script) { s.add(a); s.remove("", s.value(a)); s.reap(); s.add(b) }, []item{a, b}, back},

		{"quorum read misses an operation", func(s script) { s.add(a); s.read(2) }, []item{a}, lost},
		{"read of one owner misses an operation", func(s script) { s.add(a); s.read(1) }, []item{a}, ""},
		{"read counts twice", func(s script) { s.add(a); s.read(1, a, a) }, []item{a}, "counts 2 times"},
		{"read before the delete", func(s script) { s.add(a); s.read(2, a); s.remove("", s.value(a)) }, nil, ""},
		{"quorum read misses the delete", func(s script) { s.add(a); s.remove("", s.value(a)); s.read(2, a) }, nil, back},
	} {
		s := &typedScript{h: newHistory(plan{nodes: 3}), k: &typedKey{}, dots: map[vclock.RequestID][]vclock.Dot{}}
		s.h.typedKeys = []*typedKey{s.k}
		c.run(s)
		s.k.final = s.value(c.final...)
		got := s.h.checkTyped()
		if c.want == "" && len(got) > 0 || c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)) {
			t.Errorf("%s: the violations are %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCountItems(t *testing.T) {
	for _, c := range []struct {
		typ   crdt.Type
		value string
		want  map[item]int
	}{
		{crdt.Counter, "0", nil},
		{crdt.Counter, "129", map[item]int{{"", 0}: 1, {"", 2}: 2}},
		{crdt.Counter, "63", map[item]int{{"", 0}: -1, {"", 2}: 1}},
		{crdt.Counter, "-8", map[item]int{{"", 1}: -1}},
		{crdt.Counter, "144115188075855873", map[item]int{{"", 0}: 1, {"", digitsPerCounter - 1}: 1}},
		{crdt.Map, `{"f_counter":8,"g_counter":1}`, map[item]int{{"f_counter", 1}: 1, {"g_counter", 0}: 1}},
		{crdt.Set, `["a","b","b"]`, map[item]int{{name: "a"}: 1, {name: "b"}: 2}},
	} {
		if got, err := countItems(c.typ, []byte(c.value)); err != nil || !maps.Equal(got, c.want) {
			t.Errorf("the %v %s has the items %v (error: %v), want %v", c.typ, c.value, got, err, c.want)
		}
	}
	if _, err := countItems(crdt.Counter, []byte("9223372036854775808")); err == nil {
		t.Error("a counter beyond 64 bits was accepted")
	}
}
