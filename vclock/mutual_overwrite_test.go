package vclock

import (
	"math/rand/v2"
	"testing"
)

// Three replicas of a last-write-wins bucket apply a few requests and merge, in random order. No
// replica and no read ever ends up without a value, and the replicas converge.
func TestMutualOverwriteLeavesAValue(t *testing.T) {
	mutualOverwrites := 0
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		var replicas [3]Record
		actors := [3]*Actors{NewActors(1), NewActors(2), NewActors(3)}
		merge := func(to, from int) {
			a, b := replicas[to].Object, replicas[from].Object
			if plainMerge, _ := Merge(a, b); isMutualOverwrite(a, b, plainMerge) {
				mutualOverwrites++
			}
			read, _ := MergeOrLater(a, b)
			replicas[to], _ = replicas[to].MergeOrMint(b, actors[to])
			if !read.Missing() && (len(read.Siblings) == 0 || len(replicas[to].Object.Siblings) == 0) {
				t.Fatalf("seed %d: %v and %v are read as %v and stored as %v", seed, a, b, read, replicas[to].Object)
			}
		}
		for step := range 12 {
			at, id := rng.IntN(3), RequestID{byte(1 + rng.IntN(4))}
			if o := replicas[at].Object; rng.IntN(4) == 0 || o.HasRequest(id) || o.Replaced(id) {
				merge(at, rng.IntN(3))
				continue
			}
			w := Write{TakeLocal: true, RequestID: id, Value: id[:1], Time: Time(1 + step/3)} // some times are equal
			if rng.IntN(2) == 0 {
				w = w.Repeated()
			}
			replicas[at] = replicas[at].Put(w, actors[at])
		}
		for merges := 0; !replicas[0].Object.Equal(replicas[1].Object) || !replicas[0].Object.Equal(replicas[2].Object); merges++ {
			if merges == 500 {
				t.Fatalf("seed %d: the replicas do not converge: %v", seed, replicas)
			}
			merge(rng.IntN(3), rng.IntN(3))
		}
	}
	if mutualOverwrites < 100 {
		t.Errorf("only %d merges were mutual overwrites", mutualOverwrites)
	}
}

// lwwHistory writes each letter of values to a last-write-wins record, at consecutive times from
// start, and returns the record after each write. Upper-case letters are written with a request id.
func lwwHistory(ids *Actors, start Time, values string) (after []Record) {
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

// The replica that loses a mutual overwrite has replaced "e". A third replica that still has "e"
// must not resurrect it.
func TestMutualOverwriteReadKeepsBothClocks(t *testing.T) {
	a, b := lwwHistory(NewActors(1), 1, "XeY"), lwwHistory(NewActors(2), 4, "YX")
	read, _ := MergeOrLater(a[2].Object, b[1].Object)
	read, changed := MergeOrLater(read, a[1].Object)
	wantOnly(t, read, "X")
	if changed {
		t.Error("a stale replica has changed the read")
	}
}

// X counts with its first time, so Y wins the mutual overwrite. "e" is later than Y, but was
// replaced.
func TestMutualOverwriteDoesNotRewriteAReplacedValue(t *testing.T) {
	ids := NewActors(1)
	a, b, c := lwwHistory(ids, 1, "XY"), lwwHistory(NewActors(2), 3, "YeX"), lwwHistory(NewActors(3), 1, "X")
	twice, _ := Merge(b[2].Object, c[0].Object)
	r, _ := a[1].MergeOrMint(twice, ids)
	wantOnly(t, r.Object, "Y")
	r, _ = r.MergeOrMint(b[1].Object, ids)
	wantOnly(t, r.Object, "Y")
}

// The object that proves a rollback may also be in a mutual overwrite with the record, whose value
// has another node's dot.
func TestMutualOverwriteAfterRollback(t *testing.T) {
	r, o := Record{Object: lwwHistory(NewActors(2), 1, "XY")[1].Object}, lwwHistory(NewActors(1), 3, "YX")[1].Object
	ids := NewActors(1)
	if back, _ := r.SetBack(o, ids); !back {
		t.Fatal("SetBack did not detect the rollback")
	}
	ids.Renew(3)
	wantOnly(t, r.MergeAfterSetBack(o, ids).Object, "X")
}
