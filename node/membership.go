package node

import (
	"context"
	"errors"
	"time"

	"cartwheel/httpapi"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/props"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/repair/rebalance"
	"cartwheel/ring"
)

// newReconfigurer creates the component that agrees with the other members on the next ring.
func (n *Node) newReconfigurer() (*membership.Reconfigurer, error) {
	return membership.NewReconfigurer(wire(n, membership.ReconfigConfig{
		Self: n.self.UUID, Chain: n.bootstrapper.Chain(), Store: n.dir, Call: n.peers.Call, Alive: n.isAlive, Progress: n.reportProgress, Logger: n.log,
		RemovalRisk: n.removalRisk, CallAddr: n.peers.CallAddr, AnnouncedVersion: n.announcedRingVersion,
		PartitionKeys:   n.rebalanceProgress.PartitionKeys,
		HasZonedQuorums: func() bool { return n.props.Set().HasZonedQuorums() },
		NVals:           func() []int { return n.props.Set().Levels() },
		OnThrottle:      n.applyThrottle,
		OnRing: func(doc ring.Document) {
			if err := n.installRing(doc); err != nil {
				n.log.Error("could not apply a new ring version", "err", err)
			}
		},
	}))
}

// reportProgress returns this node's progress towards the next ring version.
func (n *Node) reportProgress(version uint64, allDrained bool) membership.Report {
	report := n.rebalanceProgress.Report(version, allDrained)
	// The properties had the reported ring before the view, so they cannot gain an ordinary type with a
	// name that this ring reserves, except from a member that reports the type itself.
	report.Release, report.ReservedNameInUse = cluster.ThisRelease, n.props.Set().ReservedNameInUse()
	return report
}

// createConsistentType adds a consistent bucket type to the ring, and installs that ring.
func (n *Node) createConsistentType(ctx context.Context, name string, nVal int) error {
	return n.updateRing(func(r *membership.Reconfigurer) error { return r.CreateConsistentType(ctx, name, nVal) })
}

// openBuiltInType adds the built-in consistent type to the ring with the given version, and installs the decided ring.
func (n *Node) openBuiltInType(ctx context.Context, version uint64) error {
	return n.updateRing(func(r *membership.Reconfigurer) error { return r.OpenBuiltInType(ctx, version) })
}

// learnBuiltInType implements httpapi.Config.LearnConsistentType.
func (n *Node) learnBuiltInType(ctx context.Context) error {
	if set := n.props.Set(); set.HasType(ring.BuiltInConsistentType) || !set.HasFlag(props.FlagNewCluster) {
		return nil
	}
	return n.updateRing(func(r *membership.Reconfigurer) error { return r.LearnBuiltInType(ctx) })
}

// announcedRingVersion returns the latest ring version that a member has announced through gossip, or 0.
func (n *Node) announcedRingVersion(uuid string) uint64 {
	if g := n.gossip.Load(); g != nil {
		for _, p := range g.Peers() {
			if p.UUID == uuid {
				return p.RingVersion
			}
		}
	}
	return 0
}

// updateRing calls update, and then installs the latest saved ring.
func (n *Node) updateRing(update func(*membership.Reconfigurer) error) error {
	reconfigurer := n.reconfigurer.Load()
	if reconfigurer == nil {
		return rpc.ErrNoRing
	}
	if err := update(reconfigurer); err != nil {
		return err
	}
	// Another goroutine may have saved the new ring but not installed it yet.
	return n.installRing(*n.bootstrapper.Chain().Document())
}

// newProgressReporter returns the source of this node's progress reports during a membership
// change. Once this node has left and handed off its data, the reporter also drains the clients and
// closes the coordinator.
func (n *Node) newProgressReporter() *rebalance.Reporter {
	return rebalance.NewReporter(wire(n, rebalance.Config{
		View: n.clusterView, Store: n.store, AntiEntropy: n.repair.antiEntropy, OpenIncidents: n.losses.OpenDigest,
		Drained: func(version uint64) bool {
			return n.coordinator.Drained(version) && n.linearizable.Drained(version) &&
				n.repair.sender.Drained(version) && n.endpoints.Drained(version)
		},
		Retire: func() bool {
			drained := n.drainer.Retire(time.Now())
			if drained {
				n.coordinator.Close() // This rejects new requests, and finishes those in flight.
			}
			return drained
		},
	}))
}

// checkRemoved returns an error if other members have force-removed this node and continue as a
// separate cluster, which would never receive this node's writes. It runs for every client request.
func (n *Node) checkRemoved() error {
	if by := n.bootstrapper.Chain().RemovedBy(); len(by) > 0 {
		return errors.New(health.DescribeRemoval(by))
	}
	return nil
}

// errLeftCluster stops the workers of a node that has left the cluster gracefully. Run does not
// return it.
var errLeftCluster = errors.New("the node has left the cluster")

// runMembershipChanges takes part in membership changes until ctx is canceled. It returns
// errLeftCluster if this node has left the cluster gracefully.
func (n *Node) runMembershipChanges(ctx context.Context) error {
	err := n.reconfigurer.Load().Run(ctx)
	// A node retires only after it has handed off all its data. The ring cannot show that, because
	// the node may have been force-removed earlier, or may have missed a ring version.
	if errors.Is(err, membership.ErrRemoved) && n.drainer.IsRetiring() {
		n.log.Info("this node has left the cluster and transferred all its data; you can delete its data directory")
		return errLeftCluster
	}
	return err
}

// removalRisk describes the data that could be lost if the given members were force-removed from
// the ring doc.
func (n *Node) removalRisk(doc ring.Document, uuids []string) (string, error) {
	r := n.ringState.Load().current
	if r.Version() != doc.Version {
		var err error
		if r, err = ring.New(doc); err != nil {
			return "", err
		}
	}
	return n.losses.RemovalRisk(r, uuids).Text, nil
}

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

// Replace tells a node that is waiting to join to replace the named member.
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

// applyThrottle puts the operator's settings into effect on this node.
func (n *Node) applyThrottle(p membership.Throttle) {
	n.repair.throttle.SetOperatorLimit(p.Paused, p.Rate)
	n.repair.throttle.SetOperatorMinimum(p.MinBytes)
	n.repair.antiEntropy.RestartEstimate()
}

// Steer changes the throttle settings of rebalancing, to pause it or limit its rate.
func (c *membershipAPI) Steer(ctx context.Context, change func(*httpapi.Pace)) error {
	reconfigurer := c.reconfigurer.Load()
	if reconfigurer == nil {
		return rpc.ErrNoRing
	}
	return reconfigurer.UpdateThrottle(ctx, change)
}

// Progress returns the state of the current membership change, as this node sees it.
func (c *membershipAPI) Progress() httpapi.Progress {
	reconfigurer, rings := c.reconfigurer.Load(), c.ringState.Load()
	if reconfigurer == nil || rings == nil {
		return httpapi.Progress{Left: -1, CanReplace: true}
	}
	s, copying := reconfigurer.Status(), c.repair.antiEntropy.Copying()
	if rings.current.Stage() != ring.StageCopying {
		copying.Partitions = -1 // The member that asks may already be copying, and must not count this node as finished.
	}

	return httpapi.Progress{
		Waits: s.WaitReason, Waiting: s.Joining, Room: s.AvailableBytes, Pace: s.Throttle, Since: rings.installedAt,
		Left: copying.Partitions, CopySeconds: copying.Remaining.Seconds(), Staged: s.Staged, NameTaken: s.NameTaken, CanReplace: true,
	}
}

// Sizes estimates the average size of an object and of a partition, in bytes.
func (c *membershipAPI) Sizes() (object, partition float64) {
	object, byNVal := c.SizesByNVal()
	for _, bytes := range byNVal {
		partition += bytes
	}
	return object, partition
}

// SizesByNVal is like Sizes, but divides the size of a partition among the n_vals.
func (c *membershipAPI) SizesByNVal() (object float64, partition map[int]float64) {
	return c.rebalanceProgress.EstimateSizes()
}

// toAPIError converts an error of package membership to the equivalent error of package httpapi. It
// returns other errors unchanged.
func toAPIError(err error) error {
	switch {
	case errors.Is(err, membership.ErrChangeInProgress):
		return httpapi.ErrChangeOpen
	case errors.Is(err, membership.ErrNotCancellable):
		return httpapi.ErrTooLate
	case errors.Is(err, membership.ErrDataAtRisk):
		return httpapi.DataAtRiskError(err.Error())
	}
	return err
}
