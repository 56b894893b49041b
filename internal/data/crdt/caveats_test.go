package crdt

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

// wantCaveats checks the caveats of the latest operation.
func (r *testReplica) wantCaveats(want Caveats) {
	r.t.Helper()
	if r.caveats != want {
		r.t.Fatalf("the caveats are %d, want %d", r.caveats, want)
	}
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
