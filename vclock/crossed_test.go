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
			if lawful, _ := Merge(a, b); crossed(a, b, lawful) {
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
