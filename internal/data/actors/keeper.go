package actors

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
)

// The endpoints admit any ring version, because the ring may change while a node is down.
var (
	issueEndpoint = rpc.Endpoint[rpc.None, string]{
		Kind: cluster.KindIssueToken, Access: rpc.SameCluster, Data: rpc.NoObjects,
		Request: rpc.Empty(), Response: rpc.String(),
	}
	isStoppingEndpoint = rpc.Endpoint[rpc.None, bool]{
		Kind: cluster.KindIsStopping, Access: rpc.SameCluster, Data: rpc.NoObjects,
		Request: rpc.Empty(), Response: rpc.JSON[bool](),
	}
	redeemEndpoint = rpc.Endpoint[string, bool]{
		Kind: cluster.KindRedeemToken, Access: rpc.SameCluster, Data: rpc.NoObjects,
		Request: rpc.String(), Response: rpc.JSON[bool](),
	}
)

var (
	errCannotKeep  = errors.New("this node keeps no tokens, because it is starting or stopping, or may have been rolled back")
	errNotStopping = errors.New("the process at the member's address is not stopping")
)

// Register lets the other members use this node as their keeper, and serve as this node's keeper.
func (s *Service) Register(server *rpc.Server) {
	issueEndpoint.Handle(server, s.serveIssue)
	isStoppingEndpoint.Handle(server, s.serveIsStopping)
	redeemEndpoint.Handle(server, s.serveRedeem)
}

// serveIssue returns a new token, which replaces the member's earlier token. The keeper chooses the
// token, so that a delayed request cannot bring back a token that has been redeemed.
func (s *Service) serveIssue(ctx context.Context, member string, _ rpc.None) (string, error) {
	v := s.cfg.View()
	if v == nil || s.isStopping.Load() || s.isSuspect() {
		return "", errCannotKeep
	}

	// An operator restarts a restored virtual machine before the other members can reach it. Its own
	// requests may still get through, so the keeper calls back on a connection of its own.
	isStopping, err := isStoppingEndpoint.Call(ctx, s.cfg.Call, member, rpc.None{})
	if err != nil {
		return "", fmt.Errorf("call the member back: %w", err)
	}
	if !isStopping {
		return "", errNotStopping
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.tokens, func(uuid, _ string) bool {
		_, isMember := v.Ring.Index(uuid)
		return !isMember
	})
	s.tokens[member] = rand.Text()
	return s.tokens[member], nil
}

func (s *Service) serveIsStopping(context.Context, string, rpc.None) (bool, error) {
	return s.isStopping.Load(), nil
}

// serveRedeem reports whether the token is the member's current token, and if so, forgets it.
func (s *Service) serveRedeem(_ context.Context, member, token string) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isSuspect() {
		clear(s.tokens)
	}

	kept, isKept := s.tokens[member]
	if !isKept || kept != token {
		return false, nil
	}
	delete(s.tokens, member)
	return true, nil
}
