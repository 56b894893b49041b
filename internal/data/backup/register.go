package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/model/register"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// A restore never merges a linearizable key, because the saved ballot is no proposal of this cluster, or is one whose
// promises are lost. It writes the saved value like a client, on the condition that the key is still as the restore found
// it. The floors are raised first, so that versions and fencing tokens keep rising. No backup knows the rounds that its
// cluster used afterwards, so the floors also rise to the current time (see [register.NextFloor]).

// restoreLead is the number of rounds that a restore skips in addition. The old cluster may have been ahead of the clock,
// because each failed write during an outage uses up a round. The clock catches up with this lead in a day. A faster clock
// would need no lead, but would take versions beyond 2^53, where JavaScript rounds them.
const restoreLead = 24 * 60 * 60

// Linearizable serves linearizable keys. [cas.Service] implements it.
type Linearizable interface {
	Do(ctx context.Context, r cas.Request) (cas.Response, error)
	RaiseFloorsTo(ctx context.Context, members []string, floor uint64) (raised []string)
}

const (
	// maxRegistersPerStep limits the concurrent writes of a restore step, so that the step ends within stepTimeout.
	maxRegistersPerStep  = 128
	registerWriteTimeout = 10 * time.Second
	registerWriteCost    = 2 // a write to all owners, in the units of the repair throttle
	// maxSavedRound keeps a backup from using up the rounds of the cluster. No cluster gets near it.
	maxSavedRound = register.MaxRound / 2
)

// isPlaceholder reports whether o only keeps a promise for a linearizable key that has no record.
func isPlaceholder(o vclock.Object) bool { return register.Is(o) && register.BallotOf(o) == 0 }

// consistentTypeOf returns the ring's entry for the bucket type of a key, or false if the type is not consistent.
func consistentTypeOf(r *ring.Ring, name string) (ring.ConsistentType, bool) {
	if len(r.ConsistentTypes()) == 0 {
		return ring.ConsistentType{}, false
	}
	key, err := ring.ParseName(name)
	if err != nil {
		return ring.ConsistentType{}, false
	}
	return r.ConsistentType(key.Type)
}

// prepareRegisters checks that each entry is of the kind that its bucket type holds. Unless this is a dry run, it then
// raises the floors of a majority of each linearizable key's owners above all saved versions.
func (r *pageRestore) prepareRegisters(ctx context.Context, v *cluster.View, entries []archive.Entry) error {
	var highest uint64
	var quorums []register.Quorum
	for _, e := range entries {
		t, listed := consistentTypeOf(v.Ring, e.Name)
		if !register.Is(e.Object) {
			if listed {
				return fmt.Errorf("%w: %s is an ordinary object in the backup, but its bucket type is consistent in this cluster", ErrRequest, scan.PathOf(e.Name))
			}
			continue
		}
		saved, err := register.ValueOf(e.Object)
		round := register.Ballot(saved.Version).Round()
		switch {
		case err != nil:
			return fmt.Errorf("%w: %s: %w", ErrRequest, scan.PathOf(e.Name), err)
		case round > maxSavedRound:
			return fmt.Errorf("%w: %s has the version %d, which is too high", ErrRequest, scan.PathOf(e.Name), saved.Version)
		case r.DryRun: // A dry run does not create the type.
			continue
		case !t.Open: // This node may not have received the ring with the restored type yet.
			return fmt.Errorf(`%s is a linearizable key in the backup, but its bucket type is not consistent in this cluster; `+
				`create the type with "cartwheel type create --consistent"`, scan.PathOf(e.Name))
		}
		highest, quorums = max(highest, round), append(quorums, quorumOf(v.Ring, v.Ring.Partition(e.Name), t.N))
	}
	return r.raiseFloors(ctx, v, quorums, highest)
}

// prepareConsistentTypes raises the floors for all keys of the consistent types that are being restored. That covers the keys
// which the backup lacks, such as a lock that was free.
func (r *pageRestore) prepareConsistentTypes(ctx context.Context, v *cluster.View) error {
	only, _ := consistentTypeOf(v.Ring, r.Bucket)
	var quorums []register.Quorum
	for _, t := range v.Ring.ConsistentTypes() {
		if r.DryRun || r.Bucket != "" && t.Name != only.Name {
			continue
		}
		for p := range v.Ring.Partitions() {
			quorums = append(quorums, quorumOf(v.Ring, uint16(p), t.N))
		}
	}
	return r.raiseFloors(ctx, v, quorums, 0)
}

func quorumOf(r *ring.Ring, partition uint16, n int) register.Quorum {
	q := register.Quorum{Current: r.ReadOwners(partition, n)}
	if also := r.Also(); also != nil {
		q.Other = also.Owners(partition, n)
	}
	return q
}

// raiseFloors raises the members' floors above the round highest and the current time. It fails unless the members that
// confirm their floor meet all quorums.
func (r *pageRestore) raiseFloors(ctx context.Context, v *cluster.View, quorums []register.Quorum, highest uint64) error {
	if len(quorums) == 0 {
		return nil
	}
	var members []string
	for m := range v.Ring.Members() {
		if v.Usable(m) {
			members = append(members, v.UUID(m))
		}
	}
	raised := r.cfg.Linearizable.RaiseFloorsTo(ctx, members, register.NextFloor(highest, v.Clock.Now())+restoreLead)
	isRaised := func(m int) bool { return slices.Contains(raised, v.UUID(m)) }
	if slices.ContainsFunc(quorums, func(q register.Quorum) bool { return !q.IsMet(isRaised) }) {
		return errors.New("too few owners of the linearizable keys are available")
	}
	// Next owners may have taken over the floors before they were raised.
	if r.cfg.View().Ring.Version() != v.Ring.Version() {
		return errors.New("the owners changed while objects were being restored")
	}
	return nil
}

// decideRegister compares the saved state of a linearizable key with the current one. write says that the key has to be set
// to the saved value, or deleted if the backup has no value. savedAt and currentAt are the times of the two states.
//
// Within one history, the version and the time of a key rise together, and a lower version means that the cluster has lost
// writes. If the times contradict the versions, or if one version has two values, neither state descends from the other,
// whatever the backup's header says. A restore between the two states also leaves their order unknown.
func (p *restorePolicy) decideRegister(saved, current *register.State, savedAt, currentAt vclock.Time) (write bool, outcome Outcome) {
	lived, lives := p.hasLiveValue(saved), p.hasLiveValue(current)
	versionOrder := cmp.Compare(saved.Version, current.Version)
	diverged := p.diverged || !p.foreign && (versionOrder == 0 || versionOrder == cmp.Compare(currentAt, savedAt)) || // if the values differ
		mayBeRestoredOver(saved, savedAt, current) || mayBeRestoredOver(current, currentAt, saved)
	// The version 0 belongs to a key that was never written, or whose tombstone has been reaped.
	isOlder := !p.foreign && !diverged && current.Version != 0 && versionOrder > 0
	switch {
	case isOlder && (lived || lives):
		return true, Restored
	case lives && diverged && (!lived || !bytes.Equal(saved.Value.Body, current.Value.Body)):
		return false, Rewritten
	case !lived && saved.Version != 0 && current.Version == 0 && !p.mayHaveReapedSince(savedAt):
		return true, Restored // Without the tombstone, an older backup would bring the key back.
	case !lived:
		return false, Unchanged
	case lives && p.revive && !bytes.Equal(saved.Value.Body, current.Value.Body):
		return false, Rewritten // The key may have been deleted before it got its current value.
	case lives:
		return false, Unchanged
	case current.Version != 0:
		outcome = Deleted
	case p.mayHaveReapedSince(saved.Value.Time):
		outcome = Reaped
	default:
		return true, Restored
	}
	if p.revive {
		return true, Revived
	}
	return false, outcome
}

// mayBeRestoredOver reports whether a restore may have written s, at the given time, with a version far above that of other.
// Such a state has a new version and a new time, although its value may be the older one. Only a restore, and the writes
// of the minutes after it, have a round that is restoreLead ahead of the clock.
func mayBeRestoredOver(s *register.State, at vclock.Time, other *register.State) bool {
	const slack = 5 * 60 // in seconds, for the duration of a step and for clocks that differ
	otherRound := register.Ballot(other.Version).Round()
	return register.Ballot(s.Version).Round() >= max(otherRound+restoreLead/2, register.NextFloor(0, at.Wall())+restoreLead-slack)
}

func (p *restorePolicy) hasLiveValue(s *register.State) bool {
	return s.Value != nil && !s.Value.HasExpired(p.now)
}

// savedRegister is a linearizable key of the backup, and the highest state that its owners have now.
type savedRegister struct {
	archive.Entry
	current vclock.Object
}

// limitRegisters returns the leading entries that include at most maxRegistersPerStep linearizable keys.
func limitRegisters(entries []archive.Entry) []archive.Entry {
	count := 0
	for i, e := range entries {
		if register.Is(e.Object) {
			if count++; count > maxRegistersPerStep {
				return entries[:i]
			}
		}
	}
	return entries
}

// restoreRegisters restores linearizable keys concurrently, and adds their outcomes to the report. cost is in units of the repair throttle.
func (r *pageRestore) restoreRegisters(ctx context.Context, policy *restorePolicy, keys []savedRegister) (cost int, err error) {
	outcomes, errs := make([]Outcome, len(keys)), make([]error, len(keys))
	var writing sync.WaitGroup
	for i, key := range keys {
		writing.Go(func() { outcomes[i], errs[i] = r.restoreRegister(ctx, policy, key) })
	}
	writing.Wait()
	for i, key := range keys {
		if errs[i] != nil {
			return 0, fmt.Errorf("restore %s: %w", scan.PathOf(key.Name), errs[i])
		}
		r.report.addOutcome(key.Name, outcomes[i])
		if !r.DryRun && (outcomes[i] == Restored || outcomes[i] == Revived || outcomes[i] == Expired) {
			cost += registerWriteCost * max(1, key.Object.Size()>>12)
		}
	}
	return cost, nil
}

func (r *pageRestore) restoreRegister(ctx context.Context, policy *restorePolicy, k savedRegister) (Outcome, error) {
	key, nameErr := ring.ParseName(k.Name)
	saved, savedErr := register.ValueOf(k.Object)
	current, currentErr := register.ValueOf(k.current)
	if err := errors.Join(nameErr, savedErr, currentErr); err != nil {
		return "", fmt.Errorf("%w: %w", ErrRequest, err)
	}
	write, outcome := policy.decideRegister(&saved, &current, k.Object.LatestTime(), k.current.LatestTime())
	if outcome == Restored && saved.Value != nil && !policy.hasLiveValue(&saved) {
		outcome = Expired
	}
	if !write || r.DryRun {
		return outcome, nil
	}
	timeout := registerWriteTimeout + cas.TransferTime(max(k.Object.Size(), k.current.Size()))
	request := cas.Request{Key: key, Kind: register.Put, Conditions: []register.Condition{{Negated: true}}, Timeout: timeout}
	switch {
	case policy.hasLiveValue(&saved):
		request.Value = *saved.Value
	case policy.hasLiveValue(&current):
		request.Kind = register.Delete
	default: // A delete of a missing key stores nothing, but a value that has already expired acts as a tombstone.
		request.Value.Expiry = 1
	}
	request.Value.Time = k.Object.LatestTime() // The key then knows that it lacks the requests up to this time.
	if policy.hasLiveValue(&current) {
		request.Conditions = []register.Condition{{Versions: []uint64{current.Version}}}
	}
	response, err := r.cfg.Linearizable.Do(ctx, request)
	switch {
	case err != nil:
		return "", err
	case response.Outcome == register.Applied:
		return outcome, nil
	case response.Outcome == register.Refused && response.Version != 0 && (policy.foreign || response.Version >= saved.Version):
		return Unchanged, nil // A client or another restore has written the key in the meantime.
	}
	// The refusal has settled the key, so the client's retry finds its present state.
	return "", errors.New("the key changed while it was being restored")
}
