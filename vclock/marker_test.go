package vclock

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// markerModel is a reference model of a replica whose writes may be applied more than once. It
// remembers all replaced writes forever, by request and not by dot.
type markerModel struct {
	seen, kept map[Dot]int // maps each dot to the number of its write
	replaced   map[int]bool
}

func newModel() markerModel { return markerModel{map[Dot]int{}, map[Dot]int{}, map[int]bool{}} }

func (m markerModel) clone() markerModel {
	return markerModel{maps.Clone(m.seen), maps.Clone(m.kept), maps.Clone(m.replaced)}
}

func (m markerModel) dropReplaced() markerModel {
	maps.DeleteFunc(m.kept, func(_ Dot, write int) bool { return m.replaced[write] })
	return m
}

// put adds a write, and replaces the writes that the client has read, under all of their dots.
func (m markerModel) put(read markerModel, d Dot, write int) markerModel {
	n := m.clone()
	for d, w := range m.kept {
		if _, covered := read.seen[d]; covered {
			n.replaced[w] = true
		}
	}
	for _, w := range read.kept {
		n.replaced[w] = true
	}
	maps.Copy(n.replaced, read.replaced)
	maps.Copy(n.seen, read.seen)
	n.dropReplaced()
	n.seen[d], n.kept[d] = write, write
	return n
}

func (m markerModel) merge(o markerModel) markerModel {
	n := m.clone()
	maps.Copy(n.seen, o.seen)
	maps.Copy(n.replaced, o.replaced)
	maps.DeleteFunc(n.kept, func(d Dot, _ int) bool { return o.seen[d] != 0 && o.kept[d] == 0 })
	for d, w := range o.kept {
		if m.seen[d] == 0 {
			n.kept[d] = w
		}
	}
	return n.dropReplaced()
}

// A value that a client has read and replaced never reappears, however often its request was
// applied. The test compares real objects with the model, in random histories where each write may
// be applied by several replicas.
func TestReplacedWriteIsReplacedUnderEveryDot(t *testing.T) {
	longtest.Heavy(t)
	duplicates := 0
	for seed := range uint64(3000) {
		rng := rand.New(rand.NewPCG(seed, 3))
		type replica struct {
			rec   Record
			model markerModel
			ids   *Actors
		}
		reps := make([]replica, 3)
		for i := range reps {
			reps[i] = replica{model: newModel(), ids: NewActors(uint64(i + 1))}
		}
		type request struct {
			write Write
			read  markerModel
		}
		requests := []request{}
		for step := range 40 {
			r := &reps[rng.IntN(len(reps))]
			switch op := rng.IntN(10); {
			case op < 3 && len(requests) < maxMarkedWrites: // A client reads from any replica and writes to this one.
				from := reps[rng.IntN(len(reps))]
				n := len(requests) + 1
				requests = append(requests, request{read: from.model.clone(), write: Write{
					Context: from.rec.Object.Context(), RequestID: RequestID{0: byte(n)}, Value: fmt.Append(nil, n),
				}})
				fallthrough
			case op < 5 && len(requests) > 0: // A request is applied, possibly again.
				n := 1 + rng.IntN(len(requests))
				if op < 3 {
					n = len(requests)
				}
				q := &requests[n-1]
				if r.rec.Object.HasRequest(q.write.RequestID) || r.rec.Object.Replaced(q.write.RequestID) {
					break // A real store would recognise this retry.
				}
				before := r.rec.Object.Clock
				r.rec = r.rec.Put(q.write, r.ids)
				q.write = []func(Write) Write{Write.Repeated, Write.Retried}[q.write.RequestID[0]%2](q.write) // All further attempts are retries.
				dot := Dot{r.rec.Actor, r.rec.Object.Clock.Get(r.rec.Actor)}
				if before.Covers(dot) {
					t.Fatalf("seed %d step %d: %v was assigned twice", seed, step, dot)
				}
				r.model = r.model.put(q.read, dot, n)
			default:
				from := reps[rng.IntN(len(reps))]
				r.rec, _ = r.rec.Merge(from.rec.Object)
				r.model = r.model.merge(from.model)
			}
			var got, want []Dot
			for _, s := range r.rec.Object.Siblings {
				got = append(got, s.Dot)
			}
			want = slices.SortedFunc(maps.Keys(r.model.kept), Dot.Compare)
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d step %d: siblings %v, want %v", seed, step, got, want)
			}
			if len(got) > len(r.rec.Object.Shown()) {
				duplicates++
			}
		}
	}
	if duplicates == 0 {
		t.Error("no request was ever applied twice")
	}
}

func TestRequestMarkers(t *testing.T) {
	ids, clock := NewActors(1), HybridClock{}
	start := time.Now()
	clock.Wall = func() time.Time { start = start.Add(time.Millisecond); return start }
	write := func(r Record, id byte, value string) Record {
		return r.Put(Write{Context: r.Object.Context(), RequestID: RequestID{id}, Time: clock.Now(0), Value: []byte(value)}, ids)
	}
	r := write(Record{}, 1, "on")
	r = write(r, 2, "off")
	for id, want := range []bool{false, true, false, false} {
		if got := r.Object.Replaced(RequestID{byte(id)}); got != want {
			t.Errorf("request %d: replaced %v", id, got)
		}
	}
	// Writes without a request id leave no markers.
	plain := Record{}
	for range 3 {
		plain = plain.Put(Write{Context: plain.Object.Context(), Value: []byte("x")}, ids)
	}
	if n := len(plain.Object.Clock); n != 1 {
		t.Errorf("%d entries after writes without a request id", n)
	}
	for i := range byte(100) {
		r = write(r, 3+i, "x")
	}
	if n := len(r.Object.Clock); n != 1+maxMarkedWrites {
		t.Errorf("%d entries after a hundred requests", n)
	}
	if r.Object.Replaced(RequestID{2}) || !r.Object.Replaced(RequestID{101}) {
		t.Error("the newest mark was dropped, or an old one was not")
	}
}

// Two sides of a network partition have written at different rates. After they merge, the markers
// of the most recent writes survive, whichever side made them.
func TestOldestMarkersAreDropped(t *testing.T) {
	const writes = 60
	ids := [2]*Actors{NewActors(1), NewActors(2)}
	var sides [2]Record
	var last [2]int                // the latest write of each side
	replacedBy := map[int]int{}    // maps each write to the write that replaced it
	for i := 1; i <= writes; i++ { // one write per second
		side := 0
		if i%5 == 0 {
			side = 1
		}
		r := &sides[side]
		*r = r.Put(Write{Context: r.Object.Context(), RequestID: RequestID{byte(i)}, Time: TimeOf(time.Unix(int64(i), 0)), Value: []byte{byte(i)}}, ids[side])
		replacedBy[last[side]], last[side] = i, i
	}
	combined := merged(sides[0].Object, sides[1].Object)
	for i := 1; i <= writes; i++ {
		want := replacedBy[i] > writes-maxMarkedWrites
		if combined.Replaced(RequestID{byte(i)}) != want {
			t.Errorf("write %d, replaced by write %d: known is %v", i, replacedBy[i], !want)
		}
	}
}

// The markers of a write that replaced forty values at once survive fifteen further writes.
func TestMarkersOfManyValues(t *testing.T) {
	ids := NewActors(1)
	r := Record{}
	for i := range byte(40) {
		r = r.Put(Write{RequestID: RequestID{1 + i}, Value: []byte{i}}, ids)
	}
	for i := range byte(maxMarkedWrites) {
		r = r.Put(Write{Context: r.Object.Context(), RequestID: RequestID{100 + i}, Value: []byte{i}}, ids)
	}
	for i := range byte(40) {
		if !r.Object.Replaced(RequestID{1 + i}) {
			t.Errorf("value %d is not marked as replaced", i)
		}
	}
}

// A node was unresponsive while its request was retried elsewhere, and comes back after a thousand
// further writes.
func TestRetryMarkerSurvivesManyWrites(t *testing.T) {
	ids, unresponsive := NewActors(1), NewActors(2)
	w := Write{RequestID: RequestID{7}, Value: []byte("x")}
	late := Record{}.Put(w, unresponsive)
	r := Record{}.Put(w.Repeated(), ids)
	for i := range 1000 {
		r = r.Put(Write{Context: r.Object.Context(), RequestID: RequestID{1, byte(i), byte(i >> 8)}, Value: []byte("y")}, ids)
	}
	if m := merged(r.Object, late.Object); len(m.Siblings) != 1 || string(m.Siblings[0].Value) != "y" {
		t.Errorf("a replaced value has reappeared: %q", values(m))
	}
	if n := len(r.Object.Clock); n != 1+maxMarkedWrites+1 {
		t.Errorf("%d entries", n)
	}
}

func TestRetriesAndPossibleRetriesKeepTheirOwnMarkers(t *testing.T) {
	ids := NewActors(1)
	var r Record
	write := func(kind byte, count int, flag func(Write) Write) {
		for i := range count {
			r = r.Put(flag(Write{Context: r.Object.Context(), RequestID: RequestID{kind, byte(i)}}), ids)
		}
	}
	write(1, 1, Write.Retried)
	write(2, 200, Write.Repeated)
	if !r.Object.Replaced(RequestID{1}) {
		t.Error("possible retries have displaced a certain one")
	}
	write(3, 200, Write.Retried)
	if !r.Object.Replaced(RequestID{2, 200 - maxMarks}) || len(r.Object.Clock) != 1+2*maxMarks {
		t.Errorf("certain retries have displaced a possible one, or the clock has grown to %d entries", len(r.Object.Clock))
	}
}

// An older node takes markCertain for a part of the time, and copies that bit into all later markers.
func TestMarkersFromADowngradeAreNotTheNewestForEver(t *testing.T) {
	var r Record
	for i := range uint64(maxMarkedWrites) {
		r.Object.Clock = r.Object.Clock.Join(Clock{{Actor: RequestID{9, byte(i)}.markerActor(), Counter: markCertain | (10+i)*markUnstored}})
	}
	ids := NewActors(1)
	for i := range byte(2) {
		r = r.Put(Write{Context: r.Object.Context(), RequestID: RequestID{1, i}}, ids)
	}
	if !r.Object.Replaced(RequestID{1}) || r.Object.Replaced(RequestID{9}) {
		t.Errorf("the clock has kept its oldest marker instead of the newest: %v", r.Object.Clock)
	}
}

// Version 0.1.0 keeps every clock entry and sends it back to other replicas. While a member runs
// that version, the clock of a frequently written key must not grow, whatever contexts clients
// send.
func TestUnmarkedWrites(t *testing.T) {
	ids := NewActors(1)
	var r Record
	var first Clock // the clock on a replica of version 0.1.0
	for i := range byte(100) {
		w := Write{Context: r.Object.Context(), RequestID: RequestID{1 + i}, Time: Time(i) << counterBits, Value: []byte{i}, Unmarked: true}
		if i%2 == 0 {
			w = w.Repeated()
		}
		r = r.Put(w, ids)
		first = first.Join(r.Object.Clock)
	}
	if len(first) != 1 || len(r.Object.Siblings) != 1 {
		t.Errorf("%d entries and %d values after a hundred requests", len(first), len(r.Object.Siblings))
	}
}
