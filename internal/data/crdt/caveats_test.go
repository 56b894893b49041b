package crdt

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

// wantCaveats checks the caveats of the latest operation.
func (r *testReplica) wantCaveats(want Caveats) {
	r.t.Helper()
	for _, caveat := range []Caveats{KeptTotal, Restarted} {
		if isWanted := want&caveat == caveat; r.caveats.Has(caveat) != isWanted {
			r.t.Fatalf("the caveats are %d, want %d", r.caveats, want)
		}
	}
}

func TestRemovalReportsAKeptTotal(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.apply(`1000`)
	old := withContext(r.clock())
	for range ledgerOperations + 1 {
		r.apply(`1`)
	}

	r.apply(deleteKey, old)
	r.wantCaveats(KeptTotal)

	recent := withContext(r.clock())
	r.apply(`5`)
	r.apply(deleteKey, recent)
	r.wantCaveats(0)

	r.apply(deleteKey, old) // Nothing of the old total is left.
	r.wantCaveats(0)
	r.wantValue(`5`)
}

func TestUpdateReportsARestart(t *testing.T) {
	r := newReplica(t, Counter, 1)
	r.put(vclock.Write{Value: []byte("an expired plain value"), Expiry: 1})
	r.apply(`1`, withExpiry(time.Minute))
	r.wantCaveats(0)

	r.at(time.Minute-time.Millisecond).apply(`1`, withExpiry(time.Hour))
	r.wantCaveats(0)

	r.at(time.Hour).apply(`1`, withExpiry(2*time.Hour))
	r.wantCaveats(Restarted)

	r.at(2 * time.Hour).apply(deleteKey)
	r.wantCaveats(0)
}
