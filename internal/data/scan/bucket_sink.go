package scan

import (
	"context"
	"slices"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/data/coverage"
)

// A member names a bucket if its own replica has a live key there. If the replicas differ, that key may
// have been deleted, so a list of one key decides. In a healthy cluster, almost no bucket needs that.

// bucketsPerCheck is the number of buckets whose keys are listed at once.
const bucketsPerCheck = 16

// bucketSink passes the buckets that have a live key to a visitor.
type bucketSink struct {
	run   *run
	visit func([]string) error
	batch []foundBucket
}

type foundBucket struct {
	name      string
	isCertain bool // it is known to have a live key
}

func (s *bucketSink) add(entry string, copies []replicaCopy) (isAdded bool, err error) {
	isOfEqualReplicas := func(c replicaCopy) bool { return c.owner != noOwner && !c.isMerged }
	s.batch = append(s.batch, foundBucket{bucketOf(entry), slices.ContainsFunc(copies, isOfEqualReplicas)})
	return true, nil
}

func (s *bucketSink) flush() (dropped int, err error) {
	rest := s.batch
	s.batch = s.batch[:0]

	for len(rest) > 0 {
		part := rest[:lengthOfPart(rest)]
		rest = rest[len(part):]

		names, err := s.confirm(part)
		if err == nil && len(names) > 0 {
			err = s.visit(names)
		}
		if err != nil {
			return 0, err
		}
		dropped += len(part) - len(names)
	}
	return dropped, nil
}

// lengthOfPart returns how many leading buckets can be confirmed at once.
func lengthOfPart(buckets []foundBucket) int {
	doubtful := 0
	for i, b := range buckets {
		if !b.isCertain {
			doubtful++
		}
		if doubtful == bucketsPerCheck {
			return i + 1
		}
	}
	return len(buckets)
}

// confirm returns the buckets that have a live key. It may omit those that a sorted list would discard.
func (s *bucketSink) confirm(buckets []foundBucket) (names []string, err error) {
	var doubtful []*foundBucket
	for i := range buckets {
		if b := &buckets[i]; !b.isCertain && !s.run.wanted.discards(b.name) {
			doubtful = append(doubtful, b)
		}
	}

	err = concurrent.Each(s.run.ctx, len(doubtful), bucketsPerCheck, func(ctx context.Context, i int) (err error) {
		doubtful[i].isCertain, err = s.hasLiveKey(ctx, doubtful[i].name)
		return err
	})

	for _, b := range buckets {
		if b.isCertain {
			names = append(names, b.name)
		}
	}
	return names, err
}

func (s *bucketSink) hasLiveKey(ctx context.Context, bucket string) (hasKey bool, err error) {
	q := Query{Type: s.run.Type, Bucket: bucket, Zone: s.run.Zone, Limit: 1, Sorted: true, SmallPages: true}
	if s.run.Gaps != nil {
		q.Gaps = coverage.Gaps{}
	}

	noteKey := func([]string) error {
		hasKey = true
		return nil
	}
	err = s.run.coordinator.read(ctx, selection{Query: q, mode: keysSorted}, func(r *run) error {
		return r.mergeAll(&nameSink{run: r, visit: noteKey})
	})

	// A partial list keeps a bucket whose key may lie in a gap.
	return hasKey || len(q.Gaps) > 0, err
}

// markHintedPartitions makes a list of buckets merge the partitions in which a hint may have deleted a key.
// Hints that wait only for unreachable owners do not count, because a readable owner has those writes too.
func (r *run) markHintedPartitions(s *stream) {
	owner, isMember := r.view.Ring.Index(s.hintsFor)
	if isMember && !r.states[owner].HasReported() {
		return
	}

	for _, p := range s.partitions {
		r.hints.partitions.Add(p)
	}
}
