package cas

import (
	"context"
	"fmt"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/model/register"
)

// A floor is a promise for all keys of a store. Raising floors ends every round that is older than the new floor, which
// takes the place of the promises that a store has lost or has never made (invariant L4).

const floorTimeout = 5 * time.Second

var floorEndpoint = rpc.Endpoint[floorRequest, floorResponse]{
	Kind: cluster.KindFloor, Data: rpc.NoObjects, Request: rpc.JSON[floorRequest](), Response: rpc.JSON[floorResponse](),
}

type floorRequest struct {
	Floor uint64 `json:"floor"` // 0 only reads the highest promise
}

type floorResponse struct {
	Highest uint64 `json:"highest"`
	// Unreliable says that Highest may be too low, because the node has lost data and has not raised its floor since.
	Unreliable bool `json:"unreliable,omitempty"`
}

func (s *Service) serveFloor(_ context.Context, _ string, req floorRequest) (floorResponse, error) {
	if req.Floor > register.MaxRound {
		return floorResponse{}, fmt.Errorf("%w: the floor %d is too high", errMalformed, req.Floor)
	}
	// Check this first. A recovery that ends in between has then raised the highest promise.
	unreliable := s.cfg.MayHaveLostPromises()
	// The round 0 changes nothing, but waits for the promises that are in the store's queue.
	if err := s.cfg.Store.RaiseFloor(req.Floor); err != nil {
		return floorResponse{}, err
	}
	return floorResponse{Highest: s.cfg.Store.Acceptor().Highest, Unreliable: unreliable}, nil
}

// HighestPromise returns the highest promise of the members that respond, and changes nothing. unreliable lists those of
// them for which Config.MayHaveLostPromises is true. Members are identified by UUID.
func (s *Service) HighestPromise(ctx context.Context, members []string) (highest uint64, responded, unreliable []string) {
	for _, result := range floorEndpoint.Broadcast(ctx, s.cfg.Call, members, floorTimeout, floorRequest{}) {
		if result.Err != nil {
			continue
		}
		highest, responded = max(highest, result.Response.Highest), append(responded, result.Node)
		if result.Response.Unreliable {
			unreliable = append(unreliable, result.Node)
		}
	}
	return highest, responded, unreliable
}

// RaiseOwnFloor raises this node's floor above its own promises, above the round atLeast, and above the promises of the
// members that respond. It returns the new floor and those members.
func (s *Service) RaiseOwnFloor(ctx context.Context, members []string, atLeast uint64) (floor uint64, responded []string, err error) {
	own, err := s.serveFloor(ctx, "", floorRequest{})
	if err != nil {
		return 0, nil, err
	}
	highest, responded, _ := s.HighestPromise(ctx, members)
	floor = register.NextFloor(max(highest, own.Highest, atLeast), s.cfg.Now())
	_, err = s.serveFloor(ctx, "", floorRequest{Floor: floor})
	return floor, responded, err
}

// RaiseFloors is like RaiseOwnFloor, and then raises the floors of the members to the same round. It returns the members
// that have taken part in both steps.
func (s *Service) RaiseFloors(ctx context.Context, members []string, atLeast uint64) (raised []string, err error) {
	floor, responded, err := s.RaiseOwnFloor(ctx, members, atLeast)
	if err != nil {
		return nil, err
	}
	return s.RaiseFloorsTo(ctx, responded, floor), nil
}

// RaiseFloorsTo raises the floors of the members, which may include this node, to at least the given round. It returns the
// members that have confirmed it. Repeating the call changes nothing.
func (s *Service) RaiseFloorsTo(ctx context.Context, members []string, floor uint64) (raised []string) {
	for _, result := range floorEndpoint.Broadcast(ctx, s.cfg.Call, members, floorTimeout, floorRequest{Floor: floor}) {
		if result.Err == nil {
			raised = append(raised, result.Node)
		}
	}
	return raised
}
