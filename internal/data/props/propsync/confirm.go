package propsync

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

const (
	// gossipTimeout limits awaitGossip. Gossip normally notices a crash within that time, so one failed member only delays a change.
	gossipTimeout = 10 * time.Second
	// digestPollInterval is how often awaitGossip looks at the digests of the other members.
	digestPollInterval = 20 * time.Millisecond
)

// checkInForce returns an error that wraps [props.ErrUnconfirmed] if the members that lack a change could acknowledge a write
// without a member that has it. A member that needs such a peer fetches the change when it connects (see package catchup).
//
// before has the properties that the change has replaced, and savedBy has the UUIDs of the other members that have saved it.
func checkInForce(v *cluster.View, before *props.Set, c props.Change, savedBy []string) error {
	lacking := otherMembersExcept(v, savedBy)
	writesAlone := func(bucket string) bool { return canWriteAlone(v.Ring, before, c, bucket) }

	isInForce := len(lacking) == 0 || len(lacking) == 1 && !slices.ContainsFunc(concernedBuckets(before, c), writesAlone)
	if isInForce {
		return nil
	}
	return fmt.Errorf("%w, because these members have not saved it and can still accept writes under the old properties: %s; "+
		"repeat the request when they are reachable", props.ErrUnconfirmed, strings.Join(lacking, ", "))
}

// awaitGossip waits until every member that the push has missed is down, or has received a change through gossip. Behind a single
// cut link, a live member keeps writing together with its other peers, and no new connection makes it fetch the change.
// If such a member still lags at the end, the error wraps [props.ErrUnconfirmed].
func (s *Service) awaitGossip(ctx context.Context, v *cluster.View, savedBy []string) error {
	g := s.Gossip()
	isAwaited := func(m ring.Member) bool {
		return !slices.Contains(savedBy, m.UUID) && g.LagsBehind(m.UUID, DocumentName)
	}

	ctx, cancel := context.WithTimeout(ctx, gossipTimeout)
	defer cancel()
	for {
		lagging := slices.IndexFunc(v.Ring.Members(), isAwaited)
		if lagging < 0 {
			return nil
		}
		if timeutil.Sleep(ctx, digestPollInterval) != nil {
			return fmt.Errorf("%w, because the member %s counts as up, but may still use the old properties; repeat the request "+
				"in a few seconds, and check that member's disk and connections if it keeps failing", props.ErrUnconfirmed, v.Ring.Members()[lagging].Name)
		}
	}
}

// checkRaisedQuorum returns an error if c raises a write quorum above one node while a member does not respond. That member would
// keep writing alone. If c were saved, checkInForce could not tell so for a repeat of c, or for any later change.
func (s *Service) checkRaisedQuorum(ctx context.Context, before *props.Set, c props.Change) error {
	v, g := s.View(), s.Gossip()
	if v == nil || g == nil {
		return rpc.ErrNoRing
	}

	after := before.After(c)
	isRaised := func(bucket string) bool {
		return canWriteAlone(v.Ring, before, c, bucket) && !canWriteAlone(v.Ring, after, c, bucket)
	}
	if !slices.ContainsFunc(concernedBuckets(before, c), isRaised) {
		return nil
	}

	missing := otherMembersExcept(v, pushDelta(ctx, g, props.EmptyDelta()))
	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("%w, because raising a write quorum above one node needs all members, and these do not respond: %s; "+
		"repeat the request when they are reachable, or force-remove them", props.ErrNeedsAllMembers, strings.Join(missing, ", "))
}

// otherMembersExcept returns the sorted names of the other members that store data, except those with the given UUIDs.
func otherMembersExcept(v *cluster.View, uuids []string) (names []string) {
	for i, m := range v.Ring.Members() {
		isReceivingData := !m.Dead && m.Status == ring.StatusJoining && v.Ring.Stage() != ring.StageNone
		storesData := cluster.CountsForMajority(m) || isReceivingData
		if storesData && i != v.Self && !slices.Contains(uuids, m.UUID) {
			names = append(names, m.Name)
		}
	}

	slices.Sort(names)
	return names
}

// concernedBuckets returns the buckets whose properties c can change. The name "" stands for those that inherit everything.
func concernedBuckets(set *props.Set, c props.Change) []string {
	typ, bucket, _ := c.Target()
	if bucket != "" && c.IsRestored() {
		return []string{bucket, ""} // A member that lacks restored properties uses those of the type.
	}
	if bucket != "" {
		return []string{bucket}
	}
	return append(set.BucketsOf(typ), "")
}

// canWriteAlone reports whether a single node can acknowledge a write in a bucket of c's type.
func canWriteAlone(r *ring.Ring, set *props.Set, c props.Change, bucket string) bool {
	typ, _, _ := c.Target()
	p := set.Bucket(typ, bucket)

	replicas := p.Replicas()
	if p.HasLocalWrites() {
		_, replicas = coverage.SmallestZone(r, p.NVal)
	}
	nodes, _ := p.SmallestWriteQuorum(replicas)
	return nodes == 1
}
