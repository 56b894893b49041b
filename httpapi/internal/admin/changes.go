package admin

import (
	"context"
	"errors"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/monitor/status"
	"cartwheel/ring"
)

// Changes starts, cancels and throttles membership changes. Implementations must be safe for
// concurrent use.
type Changes interface {
	// Progress returns this node's view of the current change, including the nodes that have asked
	// it to join. It never blocks.
	Progress() status.Progress
	// Sizes returns the mean size of an object and of a partition in bytes, or 0 if a size is
	// unknown. It samples the store for at most one second.
	Sizes() (object, partition float64)
	// RemovalRisk describes the data that may be lost if these members are force-removed, or
	// returns "". It never blocks.
	RemovalRisk(r *ring.Ring, uuids []string) string
	// Begin starts a change that [ring.Document.Begin] has accepted for the current ring. During
	// another change, it is only called to force-remove members. It blocks until the members have
	// agreed or ctx is done.
	//
	// It returns ErrChangeOpen if the members agreed on another change first. Without force, it
	// returns a [DataAtRiskError] if acknowledged writes could be lost. With force, it removes dead
	// members even if no majority remains. The text of any other error is shown to the operator.
	Begin(ctx context.Context, change ring.Change, force bool) error
	// Cancel cancels the current change, and returns when the members have agreed. It returns
	// ErrTooLate if reads already use the new owners. The text of any other error is shown to the
	// operator.
	Cancel(context.Context) error
	// Replace tells a waiting node to replace the named member, and returns when the node has accepted that. It returns a
	// [ReplaceRefusedError] if the member is up or the node cannot take its place.
	Replace(ctx context.Context, node ring.Member, member string) error
	// Steer applies a function to the cluster's rebalancing throttle. When Steer returns, all
	// reachable members use the new setting. The other members adopt it when they come back.
	Steer(context.Context, func(*membership.Throttle)) error
}

// These errors are returned by [Changes]. Match them with errors.Is.
var (
	ErrChangeOpen = errors.New("another membership change is in progress")
	ErrTooLate    = errors.New("the membership change can no longer be cancelled, because reads already use the new owners")
)

// DataAtRiskError rejects a change that could lose acknowledged writes. Its text describes the data
// at risk.
type DataAtRiskError string

func (e DataAtRiskError) Error() string { return string(e) }

// ReplaceRefusedError explains why a waiting node cannot replace a member.
type ReplaceRefusedError string

func (e ReplaceRefusedError) Error() string { return string(e) }

// estimateSizes returns the mean size of an object, and of a partition's objects for each n_val. The method SizesByNVal is
// optional, because programs outside this module may implement Changes. Without it, all objects count for defaultN.
func estimateSizes(c Changes, defaultN int) (object float64, partition map[int]float64) {
	if c, ok := c.(interface {
		SizesByNVal() (float64, map[int]float64)
	}); ok {
		return c.SizesByNVal()
	}
	object, bytes := c.Sizes()
	return object, map[int]float64{defaultN: bytes}
}
