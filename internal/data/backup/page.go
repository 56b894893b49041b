package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"

	"cartwheel/internal/base/stabletext"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/ring"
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
	// MayMissWrites makes Page set Header.MayMissWrites instead of failing, if the members that
	// cannot be read are enough for a write quorum.
	MayMissWrites bool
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
	addUnreadable := func(ownersByZone map[string][]int) {
		for zone, owners := range ownersByZone {
			// With a single owner in the zone, such a request is like one with w=1.
			if count := len(owners); count > 1 && len(slices.DeleteFunc(owners, v.Usable)) > count/2 {
				zones[zone] = true
			}
		}
	}

	for _, n := range nVals {
		for p := range v.Ring.Partitions() {
			isSwitching := v.Ring.Stage() == ring.StageSwitching
			addUnreadable(coverage.ByZone(v.Ring, v.Ring.ReadOwners(uint16(p), n), isSwitching))

			// A zone that has not switched yet still counts its former owners.
			if isSwitching {
				addUnreadable(coverage.ByZone(v.Ring, v.Ring.Also().Owners(uint16(p), n), false))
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

	// Read the reap epoch before the objects, because a value may be deleted and reaped between
	// being read and the end of this request.
	page := pageRead{Query: q, reapEpoch: s.cfg.ReapEpoch(q.Partition)}
	page.header = archive.Header{Cluster: v.Ring.Realm(), Bucket: []byte(q.Bucket), Removed: removedMembers(v.Ring)}

	records, next, err := page.read(ctx, s.cfg.Ranges, nil)
	if err == nil && !page.gaps.AreCovered() && q.Bucket == "" { // The buckets of benchmarks are not worth a failure.
		records, next, err = page.read(ctx, s.cfg.Ranges, levelsOf(s.cfg.Properties.Set().InUse()))
	}
	if err != nil {
		return nil, err
	}
	if err := page.reportGaps(); err != nil {
		return nil, err
	}

	batch, next := fillBatch(records, next)
	if page.header.Next = []byte(next); len(batch.Entries) == 0 {
		return archive.Encode(page.header)
	}

	block, err := s.codec.Pack(&batch, page.reapEpoch)
	if err != nil {
		return nil, err
	}
	return archive.Encode(page.header, block)
}

// pageRead is one call of Page.
type pageRead struct {
	Query
	reapEpoch uint64
	header    archive.Header
	gaps      coverage.Gaps
	dataLoss  string
}

// read reads the records of the page from the owners for the n_vals, or for all n_vals if that is nil.
func (p *pageRead) read(ctx context.Context, ranges Ranges, nVals []int) (records []scan.Record, next string, err error) {
	var bucket ring.Key
	if p.Bucket != "" {
		if bucket, err = ring.ParseName(p.Bucket); err != nil {
			return nil, "", fmt.Errorf("%w: %w", ErrRequest, err)
		}
	}

	p.gaps = coverage.Gaps{}
	return ranges.Records(ctx, scan.RecordQuery{
		Partition: p.Partition, Type: bucket.Type, Bucket: bucket.Bucket, After: p.After, Limit: archive.MaxEntries,
		NVals: nVals, Gaps: p.gaps, IsWanted: p.noteState,
	})
}

// noteState sets the page's digest, and reports whether the page needs its objects.
func (p *pageRead) noteState(state scan.PartitionState) (isWanted bool) {
	p.dataLoss = state.DataLoss
	p.header.Digest = ""

	if state.Hashes != nil && state.DataLoss == "" {
		// The digest includes the reap epoch, because the hashes return to their old values
		// once a new key has been deleted and reaped.
		sum := sha256.Sum256(stabletext.Format("%s %d %q %d %v %v", p.header.Cluster, p.Partition, p.Bucket, p.reapEpoch, state.NVals, state.Hashes))
		p.header.Digest = hex.EncodeToString(sum[:16])
	}

	isUnchanged := p.header.Digest != "" && p.header.Digest == p.Unless
	mustFail := !p.Partial && (state.DataLoss != "" || !p.gaps.AreCovered())
	return !isUnchanged && !mustFail
}

var errMayMissWrites = errors.New("the members that could not be read are enough for a write quorum, so the backup could miss " +
	`acknowledged writes; run "cartwheel status" to find these members`)

// reportGaps records in the header what the page may lack, or returns an error if the query does not accept that.
func (p *pageRead) reportGaps() error {
	gap, hasGap := p.gaps[p.Partition]
	lacksOwners := hasGap && !gap.IsCovered()
	p.header.MayMissWrites = hasGap && !lacksOwners

	switch {
	case p.dataLoss != "" && !p.Partial:
		return fmt.Errorf(`%w: %s; keep the older backups, and run "cartwheel data-loss" for the next steps`, ErrDataLoss, p.dataLoss)
	case lacksOwners && !p.Partial:
		return fmt.Errorf("too few owners of partition %d can be read: %s", p.Partition, gap.Reason())
	case p.header.MayMissWrites && !p.MayMissWrites:
		return errMayMissWrites
	case lacksOwners:
		p.header.Digest = ""
		p.header.Gaps = []archive.Gap{{Partition: int(p.Partition), Reason: "too few owners could be read: " + gap.Reason()}}
	case p.dataLoss != "":
		p.header.Gaps = []archive.Gap{{Partition: int(p.Partition), Reason: "the cluster had a data loss report that was not acknowledged"}}
	}
	return nil
}

// levelsOf returns the distinct n_vals of the properties, in ascending order.
func levelsOf(all []props.Properties) (nVals []int) {
	for _, p := range all {
		nVals = append(nVals, p.NVal)
	}
	slices.Sort(nVals)
	return slices.Compact(nVals)
}

// fillBatch returns as many records as fit into a block, and the name after which the following page
// starts. end is that name if all records fit.
func fillBatch(records []scan.Record, end string) (batch archive.Batch, next string) {
	for _, r := range records {
		if isPlaceholder(r.Object) {
			continue
		}
		if batch.Add(archive.Entry(r)); batch.Full() {
			return batch, r.Name
		}
	}
	return batch, end
}
