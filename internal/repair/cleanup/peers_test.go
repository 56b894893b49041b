package cleanup

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// staleGuard is the guard of a stale store.
type staleGuard struct{ rpc.Guard }

func (staleGuard) IfCurrent(func() error) error { return errInjected }

// callPeers returns a connection to members with stale stores. They share the view of c, except
// that change is applied to the given member.
func callPeers(c *fakeCluster, member int, change func(*PeerService)) cluster.Call {
	view := c.view()
	return func(ctx context.Context, uuid string, kind cluster.Kind, request []byte) ([]byte, error) {
		peer := &PeerService{
			View: c.view, NValsHash: func() uint64 { return view.Placement }, UnavailablePartitions: func() []uint16 { return nil },
		}
		if uuid == view.UUID(member) {
			change(peer)
		}
		server := rpc.NewServer(rpc.ServerConfig{Guard: staleGuard{}})
		peer.Register(server)
		return server.CallLocal(ctx, uuid, kind, request)
	}
}

func TestEveryMemberMustConfirmTheOwners(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, other := newCluster(t), newCluster(t)
		other.updateRing(func(d *ring.Document) { d.Members[0].Weight++ })
		for name, change := range map[string]func(*PeerService){
			"no ring":      func(s *PeerService) { s.View = func() *cluster.View { return nil } },
			"another ring": func(s *PeerService) { s.View = other.view },
			"other n_vals": func(s *PeerService) { s.NValsHash = func() uint64 { return 99 } },
		} {
			for _, place := range []int{0, 1, 3} {
				s := PeerService{Call: callPeers(c, c.owner(place), change)}
				if _, err := s.ConfirmOwners(t.Context(), c.view()); err == nil {
					t.Errorf("the owners are confirmed although member %d has %s", c.owner(place), name)
				}
			}
		}
	})
}

func TestConfirmationSaysWhichMemberRecoversWhichPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		startRecovery := func(s *PeerService) { s.UnavailablePartitions = func() []uint16 { return []uint16{1, partition} } }
		for _, place := range []int{0, 1, 3} {
			s := PeerService{Call: callPeers(c, c.owner(place), startRecovery)}
			isRecovering, err := s.ConfirmOwners(t.Context(), c.view())
			if err != nil {
				t.Fatal(err)
			}
			for member := range c.ring.Members() {
				if isRecovering(member, partition) != (member == c.owner(place)) || isRecovering(member, 2) {
					t.Errorf("member %d is recovering, and the result for member %d is wrong", c.owner(place), member)
				}
			}
		}
	})
}

func TestStaleStoreConfirmsNoVersions(t *testing.T) {
	hasVersions := NewHasVersions(callPeers(newCluster(t), 0, func(*PeerService) {}))
	if _, err := hasVersions(t.Context(), "owner", nil); !errors.Is(err, errInjected) {
		t.Errorf("got %v, want the error of the guard", err)
	}
}

func TestResponseOfTheWrongLengthConfirmsNoVersions(t *testing.T) {
	for _, response := range [][]byte{{1}, {1, 1, 1}} {
		hasVersions := NewHasVersions(func(context.Context, string, cluster.Kind, []byte) ([]byte, error) { return response, nil })
		if has, err := hasVersions(t.Context(), "owner", make([]cluster.Item, 2)); err == nil {
			t.Errorf("the response %v for two records is accepted as %v", response, has)
		}
	}
}

func TestOwnerConfirmsNothingUnlessItHasReadTheRequestAndSynced(t *testing.T) {
	c := newCluster(t, "a", "b")
	view := c.view()
	view.N = func(string) int { return 4 }
	stored := cluster.Item{Name: ring.Key{Bucket: "b", Key: "a"}.Name(), Object: c.records["a"].Object}
	missing := cluster.Item{Name: ring.Key{Bucket: "b", Key: "b"}.Name(), Object: c.records["b"].Object}
	request := encodeHasRequest([]cluster.Item{stored, missing})

	// A truncated request would have an empty clock, which every object covers.
	replicas := fixedReplicas{object: stored.Object}
	if response, err := ServeHasVersions(view, replicas, request[:len(request)-1]); err == nil {
		t.Errorf("a truncated request gets the response %v", response)
	}
	if response, err := ServeHasVersions(nil, replicas, request); err == nil {
		t.Errorf("a node without a ring responds with %v", response)
	}

	replicas.syncErr = errInjected
	if response, err := ServeHasVersions(view, replicas, request); err == nil {
		t.Errorf("the response is %v without a sync, because the last record is missing", response)
	}
}

func TestOwnerThatLacksARequestMarkerLacksTheVersion(t *testing.T) {
	stored := newCluster(t).records[owned].Object
	if coversClock(stored, stored.Clock.Join(vclock.RequestID{1, 2, 3}.BriefContext())) {
		t.Error("the marker would be lost with the misplaced record")
	}
}
