package scan

import (
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/storage"
)

// The size of a member's state depends on the partitions that have data.
func TestReplicaStateAsRuns(t *testing.T) {
	r, err := ring.New(ring.Document{Cluster: "c", Version: 1, Partitions: 4096, N: 3, Tokens: 1,
		Members: []ring.Member{{UUID: "a", Name: "a", Weight: 1, Status: ring.StatusMember}}})
	if err != nil {
		t.Fatal(err)
	}
	s := &Surveyor{
		View:           func() *cluster.View { return &cluster.View{Ring: r} },
		HintedReplicas: func() ([]storage.HintedReplica, time.Duration) { return nil, 0 },
		NValsHash:      func() uint64 { return 1 },
		RootHash: func(p uint16, _ int) (uint64, bool) {
			if p%300 == 1 {
				return uint64(p), true
			}
			return 0, p != 7
		},
		IsUnavailable: func(p uint16) bool { return p == 9 || p >= 4094 },
	}
	resp := s.localState(Question{NVals: []int{3}})
	if state := resp.toMemberState(); state.RootHash(3, 301) != 301 || state.RootHash(3, 4095) != HashRecovering {
		t.Error("the runs do not give the member's state")
	}
	if size := len(resp.HashRuns[3]); size > 500 {
		t.Errorf("the runs have %d bytes", size)
	}
}
