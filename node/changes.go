package node

import (
	"context"
	"errors"

	"cartwheel/httpapi"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/ring"
)

// changes implements httpapi.Changes.
type changes Node

func (c *changes) Begin(ctx context.Context, change ring.Change, force bool) error {
	changer := c.changer.Load()
	if changer == nil {
		return rpc.ErrNoRing
	}
	if !force {
		return forClients(changer.Change(ctx, change))
	}
	// This also runs after an error, because the members may be removed although the rest of the change has failed.
	defer c.acceptForcedLoss(change.Dead)
	return forClients(changer.ForceChange(ctx, change))
}

// acceptForcedLoss acknowledges the possible loss that the operator was warned of.
func (c *changes) acceptForcedLoss(uuids []string) {
	// Another goroutine may have taken the new ring without having installed it yet.
	if err := (*Node)(c).serveBy(*c.former.Chain().Document()); err != nil {
		c.log.Error("could not apply a new ring version", "err", err)
	}
	c.losses.Forced(uuids)
}

func (c *changes) RemovalRisk(r *ring.Ring, uuids []string) string {
	return c.losses.RemovalRisk(r, uuids).Text
}

func (c *changes) Cancel(ctx context.Context) error {
	changer := c.changer.Load()
	if changer == nil {
		return rpc.ErrNoRing
	}
	return forClients(changer.Cancel(ctx))
}

func (c *changes) Replace(ctx context.Context, node ring.Member, member string) error {
	changer := c.changer.Load()
	if changer == nil {
		return rpc.ErrNoRing
	}
	err := changer.Replace(ctx, node, member)
	if refused, ok := errors.AsType[membership.ReplaceRefusedError](err); ok {
		return httpapi.ReplaceRefusedError(refused)
	}
	return err
}

func (c *changes) Steer(ctx context.Context, change func(*httpapi.Pace)) error {
	changer := c.changer.Load()
	if changer == nil {
		return rpc.ErrNoRing
	}
	changer.Steer(ctx, change)
	return nil
}

// forClients returns the error by which the HTTP interface knows one of the members' decisions.
func forClients(err error) error {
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

func (c *changes) Progress() httpapi.Progress {
	changer, rings := c.changer.Load(), c.rings.Load()
	if changer == nil || rings == nil {
		return httpapi.Progress{Left: -1, CanReplace: true}
	}
	s := changer.Status()
	return httpapi.Progress{
		Waits: s.Waits, Waiting: s.Joining, Room: s.Room, Pace: s.Pace, Since: rings.since,
		Left: c.repair.keeper.Copying().Partitions, Staged: s.Staged, NameTaken: s.NameTaken, CanReplace: true,
	}
}

func (c *changes) Sizes() (object, partition float64) { return c.progress.EstimateSizes() }
