package vclock

import (
	"math/rand/v2"
	"testing"
)

// Three replicas of a bucket where the last write wins mint a few requests in any order, and merge in any order. No copy
// and no read ever comes to nothing, and the copies become equal.
func TestCrossedWritesLeaveAValue(t *testing.T) {
	crossings := 0
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var copies [3]Record
		actors := [3]*Actors{NewActors(1), NewActors(2), NewActors(3)}
		merge := func(to, from int) {
			a, b := copies[to].Object, copies[from].Object
			if lawful, _ := Merge(a, b); isMutualOverwrite(a, b, lawful) {
				crossings++
			}
			read, _ := MergeOrLater(a, b)
			copies[to], _ = copies[to].MergeOrMint(b, actors[to])
			if !read.Missing() && (len(read.Siblings) == 0 || len(copies[to].Object.Siblings) == 0) {
				t.Fatalf("seed %d: %v and %v are read as %v and stored as %v", seed, a, b, read, copies[to].Object)
			}
		}
		for step := range 12 {
			at, id := rng.IntN(3), RequestID{byte(1 + rng.IntN(4))}
			if o := copies[at].Object; rng.IntN(4) == 0 || o.HasRequest(id) || o.Replaced(id) {
				merge(at, rng.IntN(3))
				continue
			}
			w := Write{TakeLocal: true, RequestID: id, Value: id[:1], Time: Time(1 + step/3)} // some times are equal
			if rng.IntN(2) == 0 {
				w = w.Repeated()
			}
			copies[at] = copies[at].Put(w, actors[at])
		}
		for merges := 0; !copies[0].Object.Equal(copies[1].Object) || !copies[0].Object.Equal(copies[2].Object); merges++ {
			if merges == 500 {
				t.Fatalf("seed %d: the copies stay different: %v", seed, copies)
			}
			merge(rng.IntN(3), rng.IntN(3))
		}
	}
	if crossings < 100 {
		t.Errorf("only %d merges met crossed writes", crossings)
	}
}

// lastWins returns the records that a replica has after each of the values, one a letter, written at times from start on.
// Capitals have a request id.
func lastWins(ids *Actors, start Time, values string) (after []Record) {
	var r Record
	for i, v := range []byte(values) {
		w := Write{TakeLocal: true, Value: []byte{v}, Time: start + Time(i)}
		if v <= 'Z' {
			w.RequestID = RequestID{v}
		}
		r = r.Put(w, ids)
		after = append(after, r)
	}
	return after
}

func wantOnly(t *testing.T, o Object, value string) {
	t.Helper()
	if len(o.Siblings) != 1 || string(o.Siblings[0].Value) != value {
		t.Errorf("got %v, want only %q", o.Siblings, value)
	}
}

// The copy that loses a crossing has replaced "e". A third copy that still has "e" must not bring it back.
func TestCrossedReadKeepsBothClocks(t *testing.T) {
	a, b := lastWins(NewActors(1), 1, "XeY"), lastWins(NewActors(2), 4, "YX")
	read, _ := MergeOrLater(a[2].Object, b[1].Object)
	read, changed := MergeOrLater(read, a[1].Object)
	wantOnly(t, read, "X")
	if changed {
		t.Error("an old copy has changed the read")
	}
}

// X counts as of its first time, so Y wins the crossing. "e" is later than Y, but was replaced.
func TestCrossedOldCopyIsNotMinted(t *testing.T) {
	ids := NewActors(1)
	a, b, c := lastWins(ids, 1, "XY"), lastWins(NewActors(2), 3, "YeX"), lastWins(NewActors(3), 1, "X")
	twice, _ := Merge(b[2].Object, c[0].Object)
	r, _ := a[1].MergeOrMint(twice, ids)
	wantOnly(t, r.Object, "Y")
	r, _ = r.MergeOrMint(b[1].Object, ids)
	wantOnly(t, r.Object, "Y")
}

// The copy that proves a setback may also cross the record, whose value another node has minted.
func TestCrossedAfterSetBack(t *testing.T) {
	r, o := Record{Object: lastWins(NewActors(2), 1, "XY")[1].Object}, lastWins(NewActors(1), 3, "YX")[1].Object
	ids := NewActors(1)
	if back, _ := r.SetBack(o, ids); !back {
		t.Fatal("no setback")
	}
	ids.Renew(3)
	wantOnly(t, r.MergeAfterSetBack(o, ids).Object, "X")
}
