package cleanup

import (
	"context"
	"errors"
	"fmt"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// ownership summarizes which nodes own which keys, as one member sees it.
type ownership struct {
	RingHash   string   `json:"ring"`   // hexadecimal
	NValsHash  string   `json:"n_vals"` // hexadecimal
	Recovering []uint16 `json:"unsure,omitempty"`
}

// newOwnership returns the hashes of the ring and the n_vals, which members compare to confirm that
// they agree on the owners of every key.
func newOwnership(r *ring.Ring, nValsHash uint64) ownership {
	return ownership{RingHash: fmt.Sprintf("%x", r.Document().Hash()), NValsHash: fmt.Sprintf("%x", nValsHash)}
}

// ownershipEndpoint returns a member's view of the owners.
var ownershipEndpoint = rpc.Endpoint[rpc.None, ownership]{
	Kind: cluster.KindOwnership, Data: rpc.NoObjects, Request: rpc.Empty(), Response: rpc.JSON[ownership](),
}

// PeerService implements the checks between nodes that precede the deletion of a misplaced record.
// All fields are required.
type PeerService struct {
	View     func() *cluster.View // returns nil before the ring is known
	Call     cluster.Call
	Replicas Replicas
	// NValsHash returns a hash of the n_vals of all buckets.
	NValsHash func() uint64
	// UnavailablePartitions returns the partitions whose local replicas are recovering or stale.
	UnavailablePartitions func() []uint16
}

// Register registers the endpoints that [PeerService.ConfirmOwners] and [NewHasVersions] call.
func (s *PeerService) Register(server *rpc.Server) {
	ownershipEndpoint.Handle(server, func(context.Context, string, rpc.None) (ownership, error) {
		v := s.View()
		if v == nil {
			return ownership{}, rpc.ErrNoRing
		}
		local := newOwnership(v.Ring, s.NValsHash())
		local.Recovering = s.UnavailablePartitions()
		return local, nil
	})
	hasEndpoint.Handle(server, func(_ context.Context, _ string, request []byte) ([]byte, error) {
		return ServeHasVersions(s.View(), s.Replicas, request)
	})
}

// ConfirmOwners checks that all other members have the same ring and n_vals as v. The returned
// function reports whether a member, given by its index, is recovering a partition. It implements
// [Config.ConfirmOwners].
func (s *PeerService) ConfirmOwners(ctx context.Context, v *cluster.View) (isRecovering func(member int, partition uint16) bool, err error) {
	want, members := newOwnership(v.Ring, v.Placement), v.Ring.Members()
	recovering := make([]map[uint16]bool, len(members))
	var errs []error
	for _, r := range ownershipEndpoint.Broadcast(ctx, s.Call, rpc.OtherMembers(v), rpc.DefaultTimeout, rpc.None{}) {
		i, _ := v.Ring.Index(r.Node)
		switch {
		case r.Err != nil:
			errs = append(errs, fmt.Errorf("could not get the ring version and n_val settings of member %s: %w", members[i].Name, r.Err))
		case r.Response.RingHash != want.RingHash || r.Response.NValsHash != want.NValsHash:
			errs = append(errs, fmt.Errorf("member %s has a different ring version or different n_val settings", members[i].Name))
		}
		recovering[i] = map[uint16]bool{}
		for _, partition := range r.Response.Recovering {
			recovering[i][partition] = true
		}
	}
	// A single member that sees different owners may still send writes to this node.
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return func(member int, partition uint16) bool { return recovering[member][partition] }, nil
}
