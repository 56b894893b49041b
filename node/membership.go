package node

import (
	"context"
	"errors"

	"cartwheel/httpapi"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// membershipAPI adapts a Node to httpapi.Changes, through which operators start, cancel and monitor
// membership changes.
type membershipAPI Node

// Begin starts a membership change. With force, it force-removes the members in change.Dead even if
// that may lose data.
func (c *membershipAPI) Begin(ctx context.Context, change ring.Change, force bool) error {
	reconfigurer := c.reconfigurer.Load()
	if reconfigurer == nil {
		return rpc.ErrNoRing
	}
	if !force {
		return toAPIError(reconfigurer.Change(ctx, change))
	}
	// This also runs after an error, because the members may be removed although the rest of the change has failed.
	defer c.acceptForcedLoss(change.Dead)
	return toAPIError(reconfigurer.ForceChange(ctx, change))
}

// acceptForcedLoss acknowledges the possible data loss from force-removing the given members,
// because the operator has already been warned of it.
func (c *membershipAPI) acceptForcedLoss(uuids []string) {
	// Another goroutine may have saved the new ring but not installed it yet.
	if err := (*Node)(c).installRing(*c.bootstrapper.Chain().Document()); err != nil {
		c.log.Error("could not apply a new ring version", "err", err)
	}
	c.losses.Forced(uuids)
}

// RemovalRisk describes the data that could be lost if the given members were force-removed from r.
func (c *membershipAPI) RemovalRisk(r *ring.Ring, uuids []string) string {
	return c.losses.RemovalRisk(r, uuids).Text
}

// Cancel cancels the membership change that is in progress.
func (c *membershipAPI) Cancel(ctx context.Context) error {
	reconfigurer := c.reconfigurer.Load()
	if reconfigurer == nil {
		return rpc.ErrNoRing
	}
	return toAPIError(reconfigurer.Cancel(ctx))
}

// Replace lets node take the place of the given member.
func (c *membershipAPI) Replace(ctx context.Context, node ring.Member, member string) error {
	reconfigurer := c.reconfigurer.Load()
	if reconfigurer == nil {
		return rpc.ErrNoRing
	}
	err := reconfigurer.Replace(ctx, node, member)
	if refused, ok := errors.AsType[membership.ReplaceRefusedError](err); ok {
		return httpapi.ReplaceRefusedError(refused)
	}
	return err
}

// Steer changes the throttle settings of rebalancing, to pause it or limit its rate.
func (c *membershipAPI) Steer(ctx context.Context, change func(*httpapi.Pace)) error {
	reconfigurer := c.reconfigurer.Load()
	if reconfigurer == nil {
		return rpc.ErrNoRing
	}
	reconfigurer.Steer(ctx, change)
	return nil
}

// toAPIError converts an error of package membership to the equivalent error of package httpapi. It
// returns other errors unchanged.
func toAPIError(err error) error {
	switch {
	case errors.Is(err, membership.ErrChangeOpen):
		return httpapi.ErrChangeOpen
	case errors.Is(err, membership.ErrTooLate):
		return httpapi.ErrTooLate
	case errors.Is(err, membership.ErrDataAtRisk):
		return httpapi.DataAtRiskError(err.Error())
	}
	return err
}

// Progress returns the state of the current membership change, as this node sees it.
func (c *membershipAPI) Progress() httpapi.Progress {
	reconfigurer, rings := c.reconfigurer.Load(), c.ringState.Load()
	if reconfigurer == nil || rings == nil {
		return httpapi.Progress{Left: -1, CanReplace: true}
	}
	s := reconfigurer.Status()
	return httpapi.Progress{
		Waits: s.Waits, Waiting: s.Joining, Room: s.Room, Pace: s.Pace, Since: rings.installedAt,
		Left: c.repair.antiEntropy.Copying().Partitions, Staged: s.Staged, NameTaken: s.NameTaken, CanReplace: true,
	}
}

// Sizes estimates the average size of an object and of a partition, in bytes.
func (c *membershipAPI) Sizes() (object, partition float64) {
	return c.rebalanceProgress.EstimateSizes()
}
