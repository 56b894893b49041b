package index

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/model/crdt"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// A member stops counting at the first of these limits. Keys are hashed to partitions, so it has then read a sample.
const (
	countRecords = 10_000
	countBytes   = 8 << 20
	countTime    = 250 * time.Millisecond
	// countsTimeout limits the counts of all indexes of a bucket together, so that the client does not time out.
	countsTimeout = 3 * time.Second
)

// Count says how many values of a bucket have terms in an index. It comes from one replica of each partition.
type Count struct {
	Values, WithTerms int
	Complete          bool   // all values of the bucket were examined
	Problem           string // what is probably wrong, for the user; "" if nothing is
}

func (t *tally) addMismatch(m mismatchCount) {
	if i := slices.IndexFunc(t.mismatches, func(o mismatchCount) bool { return o.Mismatch == m.Mismatch }); i >= 0 {
		t.mismatches[i].values += m.values
	} else {
		t.mismatches = append(t.mismatches, m)
	}
}

// addValue counts a sibling, unless it is a tombstone.
func (t *tally) addValue(d *definition, s *vclock.Sibling) {
	hasTerm, isJSON := false, mayBeJSON(s)
	visitHeaderTerms(s, func(field string, _ terms.Term) { hasTerm = hasTerm || field == d.Field })
	if isJSON {
		d.extractor.Extract(s.Value, func(int, terms.Term) { hasTerm = true })
	}
	switch {
	case s.Deleted:
	case hasTerm:
		t.withTerms++
	case isJSON:
		t.addMismatch(mismatchCount{d.extractor.Explain(s.Value), 1})
	case crdt.TypeOfContent(s.ContentType) != crdt.None:
		t.addMismatch(mismatchCount{terms.Mismatch{Cause: terms.DataType}, 1})
	default:
		t.addMismatch(mismatchCount{terms.Mismatch{Cause: terms.Encoded}, 1})
	}
}

// summarize names the most frequent mismatch as the problem. A field may be optional, so its absence is a problem only
// if nothing else explains an index without terms.
func (t *tally) summarize(d terms.Declaration) *Count {
	c := &Count{Values: t.withTerms, WithTerms: t.withTerms, Complete: !t.isPartial}
	var absent, worst mismatchCount
	for _, m := range t.mismatches {
		switch c.Values += m.values; {
		case m.Cause == terms.Absent && m.values > absent.values:
			absent = m
		case m.Cause != terms.Absent && m.values > worst.values:
			worst = m
		}
	}
	// A few values that are not JSON do not explain why all the others lack the field.
	isExplained := !slices.Contains([]terms.Cause{terms.Absent, terms.NotJSON, terms.Encoded, terms.DataType}, worst.Cause) || worst.values >= absent.values
	if t.withTerms == 0 && (c.Complete || !t.hasEntries) && !isExplained {
		worst = absent
	}
	if worst.values > 0 {
		c.Problem = fmt.Sprintf("in %d of %d values, %s", worst.values, c.Values, worst.Advice(d))
	}
	return c
}

// count asks the first readable owner of each partition for its tally. A member that fails makes the count incomplete.
func (s *Service) count(ctx context.Context, v *cluster.View, d *definition, t scan.IndexTarget, members []scan.MemberState) *Count {
	var total tally
	assigned := make([]scan.PartitionSet, len(members))
	var asked []string
	for i := range v.Ring.Partitions() {
		owners := v.Ring.ReadOwners(uint16(i), t.NVal)
		first := slices.IndexFunc(owners, func(m int) bool {
			return members[m].HasReported() && members[m].RootHash(t.NVal, uint16(i)) != scan.HashRecovering
		})
		if first < 0 {
			total.isPartial = true
			continue
		}
		if assigned[owners[first]] == nil {
			asked = append(asked, v.UUID(owners[first]))
		}
		assigned[owners[first]].Add(uint16(i))
	}
	for _, r := range rpc.FanOut(ctx, asked, countsTimeout, func(ctx context.Context, member string) (tally, error) {
		m, _ := v.Ring.Index(member)
		return countEndpoint.Call(ctx, s.cfg.Call, member, countRequest{t, v.Ring.Version(), assigned[m]})
	}) {
		if r.Err != nil {
			total.isPartial = true
			continue
		}
		total.hasEntries, total.isPartial = total.hasEntries || r.Response.hasEntries, total.isPartial || r.Response.isPartial
		total.withTerms += r.Response.withTerms
		for _, m := range r.Response.mismatches {
			total.addMismatch(m)
		}
	}
	return total.summarize(d.Declaration)
}

// hasEntries reports whether the local index has an entry for the bucket and field of t. The errors are those of ScanIndex.
func (s *Service) hasEntries(d *definition, t scan.IndexTarget) (found bool, err error) {
	prefix := d.entryPrefix(bucketPrefixOf(t), string(t.Field))
	err = s.cfg.Store.ScanIndex(d.id, prefix, "", func([]byte, storage.IndexReader) bool {
		found = true
		return false
	})
	return found, err
}

// Register registers the endpoint that counts the terms of this node's values.
func (s *Service) Register(server *rpc.Server) { countEndpoint.Handle(server, s.serveCount) }

func (s *Service) serveCount(ctx context.Context, _ string, req countRequest) (t tally, err error) {
	d := s.localIndex(req.target)
	if d == nil {
		return t, errPropertiesDiffer
	}

	partitions := req.partitions.List()
	t.hasEntries, err = s.hasEntries(d, req.target)
	// Values can be counted during a build.
	if len(partitions) == 0 || err != nil && !errors.Is(err, storage.ErrIndexNotReady) {
		return t, err
	}

	err = s.cfg.ReadPartitions(ctx, req.ringVersion, req.target.NVal, partitions, func(func()) error {
		if d == headersIndex {
			return nil
		}
		return s.cfg.Store.Range("", func(names *storage.Cursor) error { return s.tallyRecords(&t, d, req.target, partitions, names) })
	})
	if err != nil {
		return t, fmt.Errorf("count the values with terms: %w", err)
	}
	return t, nil
}

// tallyRecords adds the values that a read would show to t.
func (s *Service) tallyRecords(t *tally, d *definition, target scan.IndexTarget, partitions []uint16, names *storage.Cursor) error {
	shown := visibilityOf(s.cfg.Props().Bucket(string(target.Type), string(target.Bucket)))
	records, bytes, start, now := 0, int64(0), time.Now(), s.cfg.Store.Now()
	names.SetPrefix(bucketPrefixOf(target))

	for i, p := range partitions {
		// Only the count of a small bucket reaches many partitions.
		if names.ShouldPreload() && records < i {
			names.Preload(partitions[i:], func(ahead *storage.Cursor, partition uint16) { ahead.Seek(partition, "") })
		}
		for ok := names.Seek(p, ""); ok; ok = names.Next() {
			if t.isPartial = records >= countRecords || bytes >= countBytes || records > 0 && time.Since(start) >= countTime; t.isPartial {
				return nil
			}
			records, bytes = records+1, bytes+names.Bytes()
			o, err := names.Object()
			if err != nil {
				return err
			}
			for _, sibling := range shown.siblings(o, now) {
				t.addValue(d, &sibling)
			}
		}
		if err := names.Err(); err != nil {
			return err
		}
	}
	return nil
}
