package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/data/backup/archive"
	"cartwheel/vclock"
)

// Query names a page.
type Query struct {
	Partition uint16
	Bucket    string // the name of its empty key, with which all of its names begin; "": all buckets
	After     string // Next of the page before
	Unless    string // if the partition has this digest, the page has no objects
	Partial   bool   // if too few owners can be read, or after data loss, return what can be read and a gap instead of an error
}

// Begin returns an archive without objects: the header of a backup that begins now.
func (s *Service) Begin(bucket string) ([]byte, error) {
	v := s.cfg.View()
	if v == nil {
		return nil, errNoRing
	}
	document, err := s.cfg.Properties.Encode()
	if err != nil {
		return nil, err
	}
	return archive.Encode(archive.Header{
		Cluster: v.Ring.Realm(), Time: time.Now().UTC(), Partitions: v.Ring.Partitions(), Bucket: []byte(bucket), Properties: document,
	})
}

// Page returns an archive with the next objects of a partition.
func (s *Service) Page(ctx context.Context, q Query) ([]byte, error) {
	if err := s.making.take(ctx); err != nil {
		return nil, err
	}
	defer s.making.give()
	v := s.cfg.View()
	if v == nil {
		return nil, errNoRing
	}
	if int(q.Partition) >= v.Ring.Partitions() {
		return nil, fmt.Errorf("%w: the partition must be between 0 and %d", ErrRequest, v.Ring.Partitions()-1)
	}
	levels := v.Levels
	if q.Bucket != "" {
		levels = []int{v.N(q.Bucket)}
	}
	// Before the objects: a value that is read now may be deleted and reaped before the page is made.
	reap := s.cfg.ReapNumber(q.Partition)
	told := s.survey(ctx, v, q.Partition)
	loss := told.dataLoss()
	if loss != nil && !q.Partial {
		return nil, loss
	}
	scan := question{partition: q.Partition, bucket: q.Bucket, after: q.After}
	hints := s.readHints(ctx, told, scan)
	s.refreshSums(ctx, told, slices.Max(levels))
	for { // each round excludes a member
		members, sums, shortfall := told.sources(levels)
		h := archive.Header{Cluster: v.Ring.Realm(), Bucket: []byte(q.Bucket)}
		if shortfall != "" {
			// If the request has run out of time, the owners may be readable at the next attempt.
			if !q.Partial || ctx.Err() != nil {
				return nil, told.tooFewOwners(shortfall)
			}
			h.Gaps = []archive.Gap{{Partition: int(q.Partition), Reason: "too few owners could be read for buckets with " + shortfall}}
		} else if loss != nil {
			h.Gaps = []archive.Gap{{Partition: int(q.Partition), Reason: "the cluster had a data loss report that was not acknowledged"}}
		}
		// The sums do not cover hints, so a page with hints has no digest.
		if len(sums) == len(levels) && len(hints) == 0 && loss == nil {
			// With the reap number, since the sums are as before once a new key is deleted and reaped.
			sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %q %d %v %v", h.Cluster, q.Partition, q.Bucket, reap, levels, sums))
			if h.Digest = hex.EncodeToString(sum[:16]); h.Digest == q.Unless {
				return archive.Encode(h)
			}
		}
		pages, errs := askAll(ctx, s, v, members, scanEndpoint, scan, decodeScanned)
		if told.exclude(errs) {
			continue
		}
		batch, next := mergePages(append(pages, hints...))
		if h.Next = []byte(next); len(batch.Entries) == 0 {
			return archive.Encode(h)
		}
		block, err := s.codec.Pack(&batch, reap)
		if err != nil {
			return nil, err
		}
		return archive.Encode(h, block)
	}
}

// mergePages merges the copies of several members, as far as all of them have read.
func mergePages(pages []scanned) (batch archive.Batch, next string) {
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
		if batch.Add(e); batch.Full() {
			return batch, e.Name
		}
	}
	return batch, next
}
