package scan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// An error that wraps errPlanAgain ends a run, and the next run continues from the same position.
var (
	errPlanAgain   = errors.New("the read must be planned again")
	errRingChanged = fmt.Errorf("the ring has changed: %w", errPlanAgain)
	errMoreHints   = fmt.Errorf("more hints have to be read: %w", errPlanAgain)
	errReaped      = fmt.Errorf("tombstones have been reaped: %w", errPlanAgain)
)

// A selection is what a feature wants to read.
type selection struct {
	Query
	mode      mode
	partition *uint16 // the only partition, in mode records
	levels    []int   // see RecordQuery.NVals
	terms     Terms   // in mode indexHits
}

// isOfAllBuckets reports whether the selection has the records of all bucket types.
func (s *selection) isOfAllBuckets() bool { return s.mode == records && s.Bucket == "" }

// A run is the part of a read that uses one survey. Each stream has a goroutine, which exits before
// the run returns. Only the caller's goroutine modifies the run.
type run struct {
	selection
	*progress
	coordinator *Coordinator
	ctx         context.Context
	nameRange   nameRange
	view        *cluster.View
	now         time.Time // precedes the reading of all replicas, and decides whether a merged value has expired

	bucketName string                    // the name of the bucket's empty key, or "" if any bucket may matter
	buckets    func() []props.Properties // the distinct properties of the selected buckets
	nVals      []int                     // the n_vals whose owners are read
	open       []uint16                  // the partitions that were unfinished at the start of the run
	reapEpochs []uint64                  // by partition, from the start of the run

	coveragePlan
	wanted *smallestNames // set in a sorted list of buckets, after the hints have been read
	hints  hintWindow
	states []MemberState

	streams sync.WaitGroup
	events  chan event    // shared by all sequential streams
	resumed chan struct{} // closed when the merge has used up the share of a stream (share.go)
	buffer  atomic.Int64  // the memory for the pages of all streams
}

// read performs a whole read as a series of runs. For each run it chooses the owners, and calls fetch
// to read them. Members still serve a run's ring version while they have the next one.
func (c *Coordinator) read(ctx context.Context, s selection, fetch func(*run) error) error {
	var prog *progress
	for {
		v := c.cfg.View()
		if v == nil {
			return ErrNoRing
		}
		if err := contextError(ctx); err != nil {
			return err
		}

		if prog == nil {
			prog = newProgress(v.Ring, &s)
		}
		if err := c.runOnce(ctx, v, &s, prog, fetch); !errors.Is(err, errPlanAgain) {
			return err
		}
	}
}

// runOnce plans one run under the view v and calls fetch. When fetch returns, it cancels the run's
// streams and waits for them. If the n_vals have changed during planning, it updates s instead.
func (c *Coordinator) runOnce(ctx context.Context, v *cluster.View, s *selection, prog *progress, fetch func(*run) error) error {
	if err := coverage.CheckZone(v, s.Zone, s.Type, s.Bucket); err != nil {
		return err
	}
	if s.Bucket != "" {
		s.N = c.bucketNVal(s)
	}
	if s.N == 0 {
		s.N = v.Ring.DefaultNVal()
	}

	ctx, cancel := context.WithCancel(ctx)
	r := c.newRun(ctx, v, *s, prog)
	defer r.streams.Wait()
	defer cancel()

	if s.UnreadOwners {
		r.chooseUnreadOwners()
	} else {
		r.chooseReadSets()
	}
	if err := contextError(ctx); err != nil {
		return err // The members that seem unresponsive may be healthy.
	}

	if current := c.cfg.View(); current != nil {
		if n, hasChanged := c.changedNVal(s, v, current); hasChanged {
			s.N = n
			return errPlanAgain
		}
	}

	defer r.reportMissingOwners()
	return fetch(r)
}

func (c *Coordinator) newRun(ctx context.Context, v *cluster.View, s selection, prog *progress) *run {
	r := &run{
		selection: s, progress: prog, coordinator: c, ctx: ctx, view: v, now: v.Clock.Now(), open: prog.unfinished(),
		nameRange: newNameRange(s.mode, s.Type, s.Bucket, s.Prefix, s.Start), events: make(chan event), resumed: make(chan struct{}),
	}
	r.nVals = r.chooseNVals()
	r.buckets = sync.OnceValue(func() []props.Properties { return c.cfg.Buckets(s.Type, s.Bucket, s.isOfAllBuckets()) })

	hasOneKindOfWrites := s.Bucket != "" || v.Ring.Replication().PerZone && !s.isOfAllBuckets() // With N per zone, the type decides.
	if hasOneKindOfWrites {
		r.bucketName = ring.Key{Type: s.Type, Bucket: s.Bucket}.Name()
	}

	r.reapEpochs = make([]uint64, v.Ring.Partitions())
	r.assigned = make([][]int, v.Ring.Partitions())
	firstOwners := make([]int, len(r.open))
	for i, p := range r.open {
		r.reapEpochs[p] = c.cfg.ReapEpoch(p)
		r.assigned[p] = firstOwners[i : i : i+1]
	}

	// Each member that a query reads scans the whole range of its index. A message costs as much as a
	// short list, and sending a value costs more than reading it.
	isProbablyShort := s.Limit <= shortListNames && (s.Limit > 0 || s.Prefix != "")
	r.prefersFewMembers = s.mode == indexHits || isProbablyShort || s.mode.hasValues()
	r.turn = int(c.reads.Add(1) % 1024)

	r.buffer.Store(int64(c.cfg.BufferBytes))
	if s.SmallPages {
		r.buffer.Store(int64(max(prog.reservedBytes, min(c.cfg.BufferBytes, smallBufferBytes))))
	}
	return r
}

// shortListNames is the largest limit at which a list does not spread its work over the members.
const shortListNames = 1001

// chooseNVals returns the n_vals whose owners the run must read.
func (r *run) chooseNVals() []int {
	v := r.view

	switch {
	case r.Bucket != "" || len(v.Levels) == 0:
		return []int{r.N}
	case r.levels != nil:
		return r.levels
	case r.isOfAllBuckets():
		return v.Levels
	}

	// The caller lists the buckets with fewer replicas separately. A change of N can alter which buckets those are.
	_, isChanging := v.Ring.NextReplication()
	isStable := !isChanging && v.Ring.Replication() == r.replication
	nVals := slices.DeleteFunc(slices.Clone(v.Levels), func(n int) bool { return isStable && v.Ring.Count(n) < v.Ring.Count(r.N) })
	if len(nVals) == 0 {
		return []int{r.N}
	}
	return nVals
}

// bucketNVal returns the current n_val of the selected bucket.
func (c *Coordinator) bucketNVal(s *selection) int {
	if buckets := c.cfg.Buckets(s.Type, s.Bucket, false); len(buckets) > 0 {
		return buckets[0].NVal
	}
	return s.N
}

// changedNVal reports whether the n_vals have changed between the views before and current, so that
// the selection needs other owners. If so, it also returns its new N.
func (c *Coordinator) changedNVal(s *selection, before, current *cluster.View) (n int, hasChanged bool) {
	hasOtherPlacement := current.Placement != before.Placement

	switch {
	case s.mode == records && hasOtherPlacement: // The members refuse such a page.
		return s.N, true
	case s.Bucket != "":
		n = c.bucketNVal(s)
		return n, n != s.N
	case hasOtherPlacement:
		n = slices.MinFunc(current.Levels, coverage.ByReplicas(current.Ring))
		return n, current.Ring.Count(n) < current.Ring.Count(s.N) || !slices.Equal(current.Levels, before.Levels)
	}
	return s.N, false
}

// reportMissingOwners informs Query.Observer at the end of a run.
func (r *run) reportMissingOwners() {
	if r.Observer == nil {
		return
	}

	for _, p := range r.open {
		for _, set := range r.readSets[p] {
			if readable := len(set.Readable); readable < set.owners {
				r.Observer.OnMissingOwners(readable)
			}
		}
	}
}

// indexTarget returns the index of a run in mode indexHits.
func (r *run) indexTarget() IndexTarget {
	return IndexTarget{Type: []byte(r.Type), Bucket: []byte(r.Bucket), Field: []byte(r.terms.Field), ID: r.terms.Index, NVal: r.N}
}

// partitionOf returns the partition of a name on a page. The run must not list buckets.
func (r *run) partitionOf(name string) uint16 {
	switch r.mode {
	case records:
		return *r.partition
	case indexHits:
		_, name, _ = terms.Split(name)
	}
	return r.view.Ring.Partition(r.bucketName + name)
}

// isLive reports whether a read that found the merged object o would return a value.
func (r *run) isLive(o vclock.Object) bool {
	isLossy := len(o.Siblings) > 1 && slices.ContainsFunc(r.buckets(), props.Properties.Lossy)
	return o.Lives(r.now, isLossy)
}

// isOnAllOwners reports whether every owner from which a partition is being read has sent a copy.
func (r *run) isOnAllOwners(p uint16, copies []replicaCopy) bool {
	for _, owner := range r.assigned[p] {
		if !slices.ContainsFunc(copies, func(c replicaCopy) bool { return c.owner == owner }) {
			return false
		}
	}
	return len(r.assigned[p]) > 0
}

// hasReapedSinceStart reports whether tombstones of the partition may have been reaped during the run.
// An owner that lacks a key may then have had the tombstone of a value that was read earlier elsewhere.
func (r *run) hasReapedSinceStart(p uint16) bool {
	return r.coordinator.cfg.ReapEpoch(p) != r.reapEpochs[p]
}

// splitPartitions divides the unfinished partitions into those that can be read sequentially from a
// single replica and those that must be merged.
//
// A partition that an earlier run has started is merged, because merged streams can start at any
// bound. If the hint window has an end, all partitions are merged, because only a merge can stop at
// a given name.
func (r *run) splitPartitions() (single, merged []uint16) {
	for _, p := range r.open {
		differs := slices.ContainsFunc(r.readSets[p], func(set readSet) bool { return !set.isEqual })
		if differs || r.positions[p].from != "" || r.hints.end != "" {
			merged = append(merged, p)
		} else {
			single = append(single, p)
		}
	}
	return single, merged
}

// readSequential reads each partition from one replica, calls handlePage for each page in any
// order, and records the read's progress. If a member fails to list a partition, another owner
// continues it.
func (r *run) readSequential(partitions []uint16, handlePage func(*response) error) error {
	// A read that must fail in the merged partitions should not visit the others first.
	if _, err := r.checkGaps(r.open); err != nil {
		return err
	}

	list, err := r.newStreams(partitions, "")
	if err != nil {
		return err
	}
	out := func() chan event { return r.events }
	r.startStreams(list, len(list), out)
	for open := len(list); open > 0; {
		var e event
		select {
		case e = <-r.events:
		case <-r.ctx.Done():
			return contextError(r.ctx)
		}
		switch {
		case e.page != nil:
			if err := handlePage(e.page); err != nil {
				return err
			}
			r.recordPage(e.requested, e.page)
		case e.failed != nil:
			// The first failed partition may be partly read. The others have not been started.
			r.recordFailure(e)
			more, err := r.newStreams(e.failed[:1], e.from)
			if err == nil && len(e.failed) > 1 {
				var others []*stream
				others, err = r.newStreams(e.failed[1:], "")
				more = append(more, others...)
			}
			if err != nil {
				return err
			}
			open += len(more)
			r.startStreams(more, open, out)
		}
		if e.isLast {
			open--
		}
	}
	r.markDone(partitions)
	return nil
}
