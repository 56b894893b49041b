package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cartwheel/internal/base/stabletext"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Query selects one page of a backup.
type Query struct {
	Partition uint16
	Bucket    string // name prefix of one bucket (the name of its empty key); "" means all buckets
	After     string // Header.Next of the previous page
	Unless    string // if the partition still has this digest, the page contains no objects
	// Partial makes Page return the readable objects and a gap, instead of an error, if too few
	// owners can be read or the cluster has reported data loss.
	Partial bool
	// Strict makes Page fail instead of returning a page with Header.MayMissWrites.
	Strict bool
	// Warn, if not nil, receives a sentence for the client if the page has Header.MayMissWrites.
	Warn func(sentence string)
}

// Begin returns an archive without objects, whose header describes a backup that starts now. bucket
// has the same meaning as Query.Bucket.
func (s *Service) Begin(bucket string) ([]byte, error) {
	v := s.cfg.View()
	if v == nil {
		return nil, errNoRing
	}
	document, err := s.encodeProperties(bucket)
	if err != nil {
		return nil, err
	}
	return archive.Encode(archive.Header{
		Cluster: v.Ring.Realm(), Time: v.Clock.Now().UTC(), Partitions: v.Ring.Partitions(), Bucket: []byte(bucket), Properties: document,
		Removed: removedMembers(v.Ring),
	})
}

// encodeProperties returns the properties that a backup saves. bucket is as in Query.
func (s *Service) encodeProperties(bucket string) ([]byte, error) {
	document, err := s.cfg.Properties.Encode()
	if err != nil || bucket == "" {
		return document, err
	}

	key, err := ring.ParseName(bucket)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrRequest, err)
	}
	return props.KeepBucket(document, key.Type, key.Bucket)
}

// UnreadableZones returns the zones in which the owners that are down could have acknowledged a request with w=local_quorum.
// A backup does not need those owners unless the bucket's properties ask for local writes. bucket is as in Query.
func (s *Service) UnreadableZones(bucket string) []string {
	v := s.cfg.View()
	if v == nil || v.Ring.Replication().PerZone {
		return nil
	}
	nVals := v.Levels
	if bucket != "" {
		nVals = []int{v.N(bucket)}
	}
	zones := map[string]bool{}
	for _, n := range nVals {
		for p := range v.Ring.Partitions() {
			for zone, owners := range coverage.ByZone(v.Ring, v.Ring.ReadOwners(uint16(p), n), v.Ring.Stage() == ring.StageSwitching) {
				// With a single owner in the zone, such a request is like one with w=1.
				if count := len(owners); count > 1 && len(slices.DeleteFunc(owners, v.Usable)) > count/2 {
					zones[zone] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(zones))
}

// Page returns an archive with the next objects of a partition, merged from its owners and hints.
// If Header.Next is not empty, more pages follow. Unless q.Partial is set, Page fails if too few
// owners can be read or the cluster has unacknowledged data loss ([ErrDataLoss]). It waits while
// maxConcurrentPages calls are in flight.
func (s *Service) Page(ctx context.Context, q Query) ([]byte, error) {
	if err := s.pageSem.acquire(ctx); err != nil {
		return nil, err
	}
	defer s.pageSem.release()
	v := s.cfg.View()
	if v == nil {
		return nil, errNoRing
	}
	if int(q.Partition) >= v.Ring.Partitions() {
		return nil, fmt.Errorf("%w: the partition must be between 0 and %d", ErrRequest, v.Ring.Partitions()-1)
	}
	nVals := v.Levels
	if q.Bucket != "" {
		nVals = []int{v.N(q.Bucket)}
	}
	// Read the reap epoch before the objects, because a value may be deleted and reaped between
	// being read and the end of this request.
	reapEpoch := s.cfg.ReapEpoch(q.Partition)
	sv := s.surveyPartition(ctx, v, q.Partition, q.Bucket)
	loss := sv.checkDataLoss()
	if loss != nil && !q.Partial {
		return nil, loss
	}
	scan := peerRequest{partition: q.Partition, bucket: q.Bucket, after: q.After}
	hints := s.readHints(ctx, sv, scan)
	s.refreshRootHashes(ctx, sv, slices.MaxFunc(nVals, coverage.ByReplicas(v.Ring)))
	for { // Each retry excludes at least one member.
		members, hashes, shortfall := sv.chooseSources(nVals)
		if shortfall != "" && q.Bucket == "" { // The buckets of benchmarks are not worth a failure.
			nVals = levelsOf(s.cfg.Properties.Set().InUse())
			members, hashes, shortfall = sv.chooseSources(nVals)
		}

		h := archive.Header{Cluster: v.Ring.Realm(), Bucket: []byte(q.Bucket), Removed: removedMembers(v.Ring)}
		if shortfall != "" {
			// If the request has timed out, do not report a gap, because the owners may be readable
			// on the next attempt.
			if !q.Partial || ctx.Err() != nil {
				return nil, sv.tooFewOwnersError(shortfall)
			}
			h.Gaps = []archive.Gap{{Partition: int(q.Partition), Reason: "too few owners could be read for buckets with " + shortfall}}
		} else if loss != nil {
			h.Gaps = []archive.Gap{{Partition: int(q.Partition), Reason: "the cluster had a data loss report that was not acknowledged"}}
		}
		h.MayMissWrites = shortfall == "" && sv.mayMissWrites(s.cfg.Properties.Set())
		if h.MayMissWrites && q.Strict {
			return nil, errMayMissWrites
		}
		// The root hashes do not cover hints, so a page with hints has no digest.
		if len(hashes) == len(nVals) && len(hints) == 0 && loss == nil {
			// The digest includes the reap epoch, because the hashes return to their old values
			// once a new key has been deleted and reaped.
			sum := sha256.Sum256(stabletext.Format("%s %d %q %d %v %v", h.Cluster, q.Partition, q.Bucket, reapEpoch, nVals, hashes))
			if h.Digest = hex.EncodeToString(sum[:16]); h.Digest == q.Unless {
				return q.encodePage(h)
			}
		}
		pages, errs := callMembers(ctx, s, v, members, scanEndpoint, scan, decodeScanResult)
		if sv.excludeFailed(errs) {
			continue
		}
		batch, next := mergePages(append(pages, hints...))
		if h.Next = []byte(next); len(batch.Entries) == 0 {
			return q.encodePage(h)
		}
		block, err := s.codec.Pack(&batch, reapEpoch)
		if err != nil {
			return nil, err
		}
		return q.encodePage(h, block)
	}
}

// levelsOf returns the distinct n_vals of the properties, in ascending order.
func levelsOf(all []props.Properties) (nVals []int) {
	for _, p := range all {
		nVals = append(nVals, p.NVal)
	}
	slices.Sort(nVals)
	return slices.Compact(nVals)
}

// encodePage returns the response to the query, and warns if that page may miss writes.
func (q Query) encodePage(h archive.Header, blocks ...archive.Block) ([]byte, error) {
	if h.MayMissWrites && q.Warn != nil {
		q.Warn(coverage.MissedWritesWarning)
	}
	return archive.Encode(h, blocks...)
}

// mergePages merges the scan results of several members into one batch, up to the last name that
// all of them have reached. next is the name after which the following page starts, or "" at the
// end of the partition.
func mergePages(pages []scanResult) (batch archive.Batch, next string) {
	var all []archive.Entry
	for _, p := range pages {
		all = append(all, p.entries...)
		if p.next != "" && (next == "" || p.next < next) {
			next = p.next
		}
	}
	slices.SortFunc(all, func(a, b archive.Entry) int { return strings.Compare(a.Name, b.Name) })
	for len(all) > 0 && (next == "" || all[0].Name <= next) {
		e := all[0]
		for all = all[1:]; len(all) > 0 && all[0].Name == e.Name; all = all[1:] {
			e.Object, _ = vclock.MergeOrLater(e.Object, all[0].Object)
		}
		if isPlaceholder(e.Object) {
			continue
		}
		if batch.Add(e); batch.Full() {
			return batch, e.Name
		}
	}
	return batch, next
}
