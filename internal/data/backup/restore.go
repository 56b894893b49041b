package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/register"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Options configures a restore.
type Options struct {
	Bucket string // restore only this bucket; same format as [Query.Bucket]
	Revive bool   // write keys again that have been deleted since the backup
	DryRun bool   // report the outcome without storing anything
	Fast   bool   // bypass the repair throttle
}

// Report describes the effect of restoring a page, or the expected effect in a dry run.
type Report struct {
	Foreign       bool                 `json:"other_cluster"`
	Diverged      bool                 `json:"other_history,omitempty"`  // the backup is from the other side of a split
	MissesDeletes bool                 `json:"misses_deletes,omitempty"` // the backup has reaped tombstones that the cluster may never have had
	Counts        map[Outcome]int64    `json:"counts"`
	Keys          map[Outcome][]string `json:"keys,omitempty"` // keys as paths of the HTTP API
	Properties    []string             `json:"properties,omitempty"`
}

// addOutcome counts the outcome of restoring one key. Unless the outcome is Restored or Unchanged,
// it also lists the key's path in r.Keys.
func (r *Report) addOutcome(name string, o Outcome) {
	if r.Counts[o]++; o == Restored || o == Unchanged {
		return
	}
	r.Keys[o] = append(r.Keys[o], PathOf(name))
}

// PathOf returns the path of a key in the HTTP API.
func PathOf(name string) string {
	key, err := ring.ParseName(name)
	if err != nil {
		return "a record whose key cannot be read"
	}
	path := "/buckets/" + url.PathEscape(key.Bucket) + "/keys/" + url.PathEscape(key.Key)
	if key.Type != ring.DefaultType {
		path = "/types/" + url.PathEscape(key.Type) + path
	}
	return path
}

// stepTimeout bounds one call of restoreStep, and thus the time for which it delays reaping. It leaves
// time to fetch and send large objects. The shorter timeouts of those calls detect a member that hangs.
const stepTimeout = 30*time.Second + 2*rpc.MaxTimeoutGrowth

// pageRestore holds the state of one call of Restore.
type pageRestore struct {
	*Service
	Options
	savedRemoved []string // archive.Header.Removed
	report       Report
}

// Restore restores an archive with at most one block: first its bucket properties, and then its
// objects. Unless o.Fast or o.DryRun is set, it waits for the repair throttle, so it blocks while
// repair is paused. After an error, some objects may already be stored, and the call can safely be
// retried.
func (s *Service) Restore(ctx context.Context, page []byte, o Options) (Report, error) {
	v := s.cfg.View()
	if v == nil {
		return Report{}, errNoRing
	}
	if err := s.restoreSem.acquire(ctx); err != nil {
		return Report{}, err
	}
	defer s.restoreSem.release()
	h, blocks, err := archive.ReadPage(bytes.NewReader(page))
	if err != nil {
		return Report{}, fmt.Errorf("%w: %w", ErrRequest, err)
	}
	var entries []archive.Entry
	if len(blocks) > 0 {
		release, err := s.admitBlock(ctx, blocks[0])
		if err != nil {
			return Report{}, err
		}
		defer release()
		if entries, err = s.codec.Unpack(blocks[0]); err != nil {
			return Report{}, fmt.Errorf("%w: %w", ErrRequest, err)
		}
	}
	if o.Bucket = cmp.Or(o.Bucket, string(h.Bucket)); len(h.Bucket) > 0 && o.Bucket != string(h.Bucket) {
		return Report{}, fmt.Errorf("%w: the backup contains a different bucket", ErrRequest)
	}
	r := pageRestore{s, o, h.Removed, Report{Foreign: h.Cluster != v.Ring.Realm(), Counts: map[Outcome]int64{}, Keys: map[Outcome][]string{}}}
	r.report.Diverged = !r.report.Foreign && hasDiverged(h.Removed, removedMembers(v.Ring), 0, 0)
	if len(h.Properties) > 0 {
		if r.report.Properties, err = s.cfg.Properties.Restore(ctx, h.Properties, o); err != nil {
			return Report{}, fmt.Errorf("restore the bucket properties: %w", err)
		}
		if err := r.prepareConsistentTypes(ctx, s.cfg.View()); err != nil {
			return Report{}, err
		}
	}
	entries = slices.DeleteFunc(entries, func(e archive.Entry) bool { return !strings.HasPrefix(e.Name, o.Bucket) })
	// Restoring the properties may have added consistent types to the ring.
	if err := r.prepareRegisters(ctx, s.cfg.View(), entries); err != nil {
		return Report{}, err
	}
	// This cluster may have a different number of partitions than the backup.
	slices.SortStableFunc(entries, func(a, b archive.Entry) int {
		return cmp.Compare(v.Ring.Partition(a.Name), v.Ring.Partition(b.Name))
	})
	// Throttle between the steps, where waiting does not delay reaping. The wait before the first
	// step blocks a restore while repair is paused.
	for owed := min(1, len(entries)); owed > 0; {
		if !o.Fast && !o.DryRun {
			if err := s.cfg.Wait(ctx, owed); err != nil {
				return Report{}, fmt.Errorf("wait for the repair throttle (repair may be paused or rate-limited): %w", err)
			}
		}
		if len(entries) == 0 {
			break
		}
		done, cost, err := r.restoreStep(ctx, entries, blocks[0].ReapEpoch)
		if err != nil {
			return Report{}, err
		}
		entries, owed = entries[done:], max(done, cost)
	}
	return r.report, nil
}

// admitBlock rejects a block that is too large for this node, and admits only one large block at a
// time. A small page can decompress to a large block, so the limit on request bodies does not
// protect the node's memory. After a nil error, the caller must call release.
func (s *Service) admitBlock(ctx context.Context, b archive.Block) (release func(), err error) {
	switch size := b.UnpackedBytes(); {
	case size <= archive.OrdinaryBytes, size > archive.MaxBytes: // Unpack rejects the second case without allocating.
		return func() {}, nil
	case size > uint64(s.cfg.MaxBlockBytes):
		return nil, fmt.Errorf("%w: a block of the backup unpacks to %d MiB, but this node's limit is %d MiB; "+
			"restore through a node with a --memory of at least 1GiB", ErrRequest, (size-1)>>20+1, s.cfg.MaxBlockBytes>>20)
	}
	return s.largeBlockSem.release, s.largeBlockSem.acquire(ctx)
}

// restoreStep restores some leading entries that have the same partition and n_val. It reads their
// replicas, adds each key's outcome to the report, and sends the results to the owners unless this
// is a dry run. It holds back the reaping of new tombstones meanwhile. done is the number of
// entries that it has handled, at least one. cost is the amount of data sent, in the units of the
// repair throttle.
func (r *pageRestore) restoreStep(ctx context.Context, entries []archive.Entry, backupEpoch uint64) (done, cost int, err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	release := r.cfg.HoldReaping()
	defer release()
	v := r.cfg.View()
	p, n := v.Ring.Partition(entries[0].Name), v.N(entries[0].Name)
	if i := slices.IndexFunc(entries, func(e archive.Entry) bool { return v.Ring.Partition(e.Name) != p || v.N(e.Name) != n }); i > 0 {
		entries = entries[:i]
	}
	entries = limitRegisters(entries)
	policy := restorePolicy{
		revive: r.Revive, foreign: r.report.Foreign, backupEpoch: backupEpoch,
		now: time.Now(), stamp: r.clock.Now(0), randomID: rand.Uint64,
	}
	sv := r.surveyPartition(ctx, v, p, r.Bucket)
	// Undelivered hints can be ignored, because they merge with the restored objects later. Only a
	// revived value could wrongly supersede them.
	if !r.Revive {
		clear(sv.unreadHints)
	}
	replicas, done, err := r.fetchReplicas(ctx, sv, n, entries)
	if err != nil {
		return 0, 0, err
	}
	// Read the reap epoch after the replicas. If a tombstone was missing from them because it was
	// reaped, the epoch has increased by now.
	policy.currentEpoch = r.cfg.ReapEpoch(p)
	policy.diverged = !policy.foreign && hasDiverged(r.savedRemoved, removedMembers(v.Ring), backupEpoch, policy.currentEpoch)
	r.report.MissesDeletes = !policy.foreign && backupEpoch > policy.currentEpoch
	items, holders := make([][]cluster.Item, len(replicas)), v.Ring.Holders(p, n)
	var registers []savedRegister
	for i, e := range entries[:done] {
		var current vclock.Object
		for _, list := range replicas {
			if list != nil {
				current, _ = vclock.MergeOrLater(current, list[i])
			}
		}
		if register.Is(e.Object) {
			registers = append(registers, savedRegister{e, current})
			continue
		}
		o, outcome := policy.decideInBucket(e.Object, current, r.cfg.Properties.DataType(e.Name), r.cfg.Properties.Lossy(e.Name))
		if r.report.addOutcome(e.Name, outcome); o.Missing() || r.DryRun {
			continue
		}
		// Send even if the merged object is unchanged, because an earlier attempt may have reached
		// only one owner.
		for _, m := range holders {
			if replicas[m] == nil || !replicas[m][i].Equal(o) {
				items[m] = append(items[m], cluster.Item{Partition: p, N: n, Name: e.Name, Object: o})
				cost += max(1, o.Size()>>12)
			}
		}
	}
	if cost > 0 {
		if err := r.storeItems(ctx, sv, n, items); err != nil {
			return 0, 0, err
		}
	}
	registerCost, err := r.restoreRegisters(ctx, &policy, registers)
	return done, cost + registerCost, err
}

// fetchReplicas fetches the entries' current objects from all readable owners. It excludes owners
// that fail from sv, and returns an error if too few remain. replicas is indexed by member, and is
// nil for members that were not read. Responses are limited in size, so only the first count
// entries have been fetched from every owner.
func (r *pageRestore) fetchReplicas(
	ctx context.Context, sv *survey, n int, entries []archive.Entry,
) (replicas [][]vclock.Object, count int, err error) {
	q := peerRequest{partition: sv.partition}
	for _, e := range entries {
		version := objectVersion{e.Name, e.Object.Digest()}
		if register.Is(e.Object) { // Two histories can use one ballot, and so one digest, for different states.
			version.digest = 0
		}
		q.versions = append(q.versions, version)
	}
	decode := func(b []byte) ([]vclock.Object, error) { return decodeFetchResponse(b, entries) }
	for { // Each retry excludes at least one member.
		owners, shortfall := sv.readableOwners(n)
		if shortfall != "" {
			return nil, 0, sv.tooFewOwnersError(shortfall)
		}
		replicas, errs := callMembers(ctx, r.Service, sv.view, owners, fetchEndpoint, q, decode)
		if sv.excludeFailed(errs) {
			continue
		}
		count = len(entries)
		for _, m := range owners {
			count = min(count, len(replicas[m]))
		}
		return replicas, count, nil
	}
}

// storeItems prepares the items' buckets, and sends each member its items.
func (r *pageRestore) storeItems(ctx context.Context, sv *survey, n int, items [][]cluster.Item) error {
	if err := r.allowLifetimes(ctx, items); err != nil {
		return err
	}

	sendErr := r.sendToOwners(ctx, sv, n, items)

	// A bucket may have got a ttl while it was still empty and the items were in flight.
	return errors.Join(sendErr, r.allowLifetimes(ctx, items))
}

// sendToOwners sends each member its items, and marks each member that misses them for repair by
// anti-entropy. It fails unless a majority of each of the quorumGroups has stored them. It also fails
// if the ring or an n_val has changed meanwhile.
func (r *pageRestore) sendToOwners(ctx context.Context, sv *survey, n int, items [][]cluster.Item) error {
	v, p, sender := sv.view, sv.partition, r.cfg.Throttled
	if r.Fast {
		sender = r.cfg.Unthrottled
	}
	errs := make([]error, len(items))
	var sending sync.WaitGroup
	for m, list := range items {
		if !v.Usable(m) {
			errs[m] = errDown
		}
		if len(list) == 0 {
			continue
		}
		sending.Go(func() {
			if errs[m] == nil {
				_, errs[m] = sender.Send(ctx, v.UUID(m), list)
			}
			if errs[m] != nil {
				r.cfg.Missed(v.UUID(m), p)
			}
		})
	}
	sending.Wait()
	for _, owners := range quorumGroups(v.Ring, p, n) {
		var failures []string
		for _, m := range owners {
			if errs[m] != nil {
				failures = append(failures, fmt.Sprintf("member %s: %v", v.Ring.Members()[m].Name, errs[m]))
			}
		}
		if 2*len(failures) >= len(owners) {
			return fmt.Errorf("too few owners of partition %d have stored the objects: %s", p, strings.Join(failures, "; "))
		}
	}
	// New owners may have copied the partition before the items arrived.
	if now := r.cfg.View(); now.Ring.Version() != v.Ring.Version() || now.Placement != v.Placement {
		return errors.New("the owners changed while objects were being restored")
	}
	return nil
}

// quorumGroups returns the owners of a partition in each placement. Where N counts per zone, it also returns the owners in
// each zone that is not force-removed, because a read there counts no other zone.
func quorumGroups(r *ring.Ring, partition uint16, n int) (groups [][]int) {
	add := func(owners []int, replication ring.Replication, isNext bool) {
		groups = append(groups, owners)
		for _, inZone := range coverage.ByZone(r, owners, isNext) {
			if replication.PerZone && slices.ContainsFunc(inZone, func(m int) bool { return !r.Members()[m].Dead }) {
				groups = append(groups, inZone)
			}
		}
	}
	add(r.ReadOwners(partition, n), r.Replication(), r.Stage() == ring.StageSwitching)
	if also := r.Also(); also != nil {
		add(also.Owners(partition, n), also.Replication(), r.Stage() == ring.StageCopying)
	}
	return groups
}
