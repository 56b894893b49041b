package vclock

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// model is the obviously right replica of writes that may be minted more than once: what was replaced is
// kept for ever, as a set of requests and not of dots.
type model struct {
	seen, kept map[Dot]int // to the number of the write
	gone       map[int]bool
}

func newModel() model { return model{map[Dot]int{}, map[Dot]int{}, map[int]bool{}} }

func (m model) clone() model {
	return model{maps.Clone(m.seen), maps.Clone(m.kept), maps.Clone(m.gone)}
}

func (m model) settle() model {
	maps.DeleteFunc(m.kept, func(_ Dot, write int) bool { return m.gone[write] })
	return m
}

// put replaces, under every dot, what the client had read.
func (m model) put(read model, d Dot, write int) model {
	n := m.clone()
	for d, w := range m.kept {
		if _, covered := read.seen[d]; covered {
			n.gone[w] = true
		}
	}
	for _, w := range read.kept {
		n.gone[w] = true
	}
	maps.Copy(n.gone, read.gone)
	maps.Copy(n.seen, read.seen)
	n.settle()
	n.seen[d], n.kept[d] = write, write
	return n
}

func (m model) merge(o model) model {
	n := m.clone()
	maps.Copy(n.seen, o.seen)
	maps.Copy(n.gone, o.gone)
	maps.DeleteFunc(n.kept, func(d Dot, _ int) bool { return o.seen[d] != 0 && o.kept[d] == 0 })
	for d, w := range o.kept {
		if m.seen[d] == 0 {
			n.kept[d] = w
		}
	}
	return n.settle()
}

// What a client has read and replaced never comes back, however often its request was minted: the real
// objects follow the model through histories in which every write may be minted at several replicas.
//
//test:heavy
func TestWhatIsReplacedIsReplacedUnderEveryDot(t *testing.T) {
	twins := 0
	for seed := range uint64(3000) {
		rng := rand.New(rand.NewPCG(seed, 3))
		type replica struct {
			rec   Record
			model model
			ids   *Actors
		}
		reps := make([]replica, 3)
		for i := range reps {
			reps[i] = replica{model: newModel(), ids: NewActors(uint64(i + 1))}
		}
		type request struct {
			write Write
			read  model
		}
		requests := []request{}
		for step := range 40 {
			r := &reps[rng.IntN(len(reps))]
			switch op := rng.IntN(10); {
			case op < 3 && len(requests) < maxMarkedWrites: // a client reads somewhere and writes here
				from := reps[rng.IntN(len(reps))]
				n := len(requests) + 1
				requests = append(requests, request{read: from.model.clone(), write: Write{
					Context: from.rec.Object.Context(), RequestID: RequestID{0: byte(n)}, Value: fmt.Append(nil, n),
				}})
				fallthrough
			case op < 5 && len(requests) > 0: // a request is minted, perhaps once more
				n := 1 + rng.IntN(len(requests))
				if op < 3 {
					n = len(requests)
				}
				q := &requests[n-1]
				if r.rec.Object.HasRequest(q.write.RequestID) || r.rec.Object.Replaced(q.write.RequestID) {
					break // every store knows it
				}
				before := r.rec.Object.Clock
				r.rec = r.rec.Put(q.write, r.ids)
				q.write = q.write.Repeated() // from now on
				dot := Dot{r.rec.Actor, r.rec.Object.Clock.Get(r.rec.Actor)}
				if before.Covers(dot) {
					t.Fatalf("seed %d step %d: %v minted twice", seed, step, dot)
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
				twins++
			}
		}
	}
	if twins == 0 {
		t.Error("no request was ever minted twice")
	}
}

func TestMarks(t *testing.T) {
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
	// Writes that nobody can repeat leave nothing behind.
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

// Two sides were apart, and one of them has written much more. Once they meet, what was replaced last is
// known, on whichever side that was.
func TestOldestMarksAreDropped(t *testing.T) {
	const writes = 60
	ids := [2]*Actors{NewActors(1), NewActors(2)}
	var sides [2]Record
	var last [2]int                // write of each side
	replacedBy := map[int]int{}    // the number of a later write
	for i := 1; i <= writes; i++ { // one write a second
		side := 0
		if i%5 == 0 {
			side = 1
		}
		r := &sides[side]
		*r = r.Put(Write{Context: r.Object.Context(), RequestID: RequestID{byte(i)}, Time: TimeOf(time.Unix(int64(i), 0)), Value: []byte{byte(i)}}, ids[side])
		replacedBy[last[side]], last[side] = i, i
	}
	met := merged(sides[0].Object, sides[1].Object)
	for i := 1; i <= writes; i++ {
		want := replacedBy[i] > writes-maxMarkedWrites
		if met.Replaced(RequestID{byte(i)}) != want {
			t.Errorf("write %d, replaced by write %d: known is %v", i, replacedBy[i], !want)
		}
	}
}

// One write replaced forty values at once, and fifteen others came after it.
func TestMarksOfManyValues(t *testing.T) {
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
			t.Errorf("nobody knows that value %d was replaced", i)
		}
	}
}

// A node was silent while a request was repeated elsewhere, and speaks again after a thousand writes.
func TestRepeatedRequestsAreKnownForLong(t *testing.T) {
	ids, silent := NewActors(1), NewActors(2)
	w := Write{RequestID: RequestID{7}, Value: []byte("x")}
	late := Record{}.Put(w, silent)
	r := Record{}.Put(w.Repeated(), ids)
	for i := range 1000 {
		r = r.Put(Write{Context: r.Object.Context(), RequestID: RequestID{1, byte(i), byte(i >> 8)}, Value: []byte("y")}, ids)
	}
	if m := merged(r.Object, late.Object); len(m.Siblings) != 1 || string(m.Siblings[0].Value) != "y" {
		t.Errorf("what was replaced is there again: %q", values(m))
	}
	if n := len(r.Object.Clock); n != 1+maxMarkedWrites+1 {
		t.Errorf("%d entries", n)
	}
}

// The first version keeps every entry of a clock and gives it to others again. While a member runs it, the clock of a
// key that is written again and again does not grow, whatever contexts clients send.
func TestUnmarkedWrites(t *testing.T) {
	ids := NewActors(1)
	var r Record
	var first Clock // as the first version has it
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
