package backupjob

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/tools/job"
)

// A restore starts with one block in each page. The number doubles after a quick request and halves
// after a slow one, so that a page under a strict rate limit stays far below the node's timeout.
const (
	quickPageTime = 4 * time.Second
	slowPageTime  = 30 * time.Second
)

// slowResponseTime is the time without any response after which the progress of a throttled restore says that it waits.
const slowResponseTime = 10 * time.Second

// fullPagesInFlight limits the memory of a restore, here and on the nodes.
const fullPagesInFlight = 4

// pageSender groups the blocks of a restore into pages, and restores those concurrently. Only one
// goroutine may call its methods.
type pageSender struct {
	job      *Job
	header   archive.Header
	cluster  string // the id of the cluster that has restored the properties
	ctx      context.Context
	requests *errgroup.Group
	filter   blockFilter

	memory      *semaphore.Weighted // counts the unpacked bytes in flight
	memoryBytes int64               // 0 for a node that does not report its limit
	maxBlocks   atomic.Int64        // for the next page
	maxBytes    atomic.Uint64       // for the next page, as the latest response has asked

	page    archive.Page
	objects int64       // the objects of that page, including those that the filter has removed
	waiting *time.Timer // fires after slowResponseTime
}

// newPageSender returns a sender for a backup with the header h. first is the report on that header.
func (j *Job) newPageSender(ctx context.Context, h archive.Header, first backup.Report) *pageSender {
	s := &pageSender{job: j, header: blockHeader(h), cluster: first.Cluster, filter: j.newPrefixFilter()}

	s.requests, s.ctx = errgroup.WithContext(ctx)
	s.requests.SetLimit(4)
	if j.Fast {
		s.requests.SetLimit(8)
	}

	s.maxBlocks.Store(1)
	s.memoryBytes = fullPagesInFlight * int64(min(first.MaxPageBytes, archive.MaxPageBytes))
	s.memory = semaphore.NewWeighted(s.memoryBytes)

	s.waiting = time.AfterFunc(slowResponseTime, func() {
		if !j.Fast && !j.DryRun {
			j.setPhase("waiting; repair may be paused or throttled")
		}
	})
	return s
}

// blockHeader returns the part of a backup's header that accompanies its blocks.
func blockHeader(h archive.Header) archive.Header {
	return archive.Header{Cluster: h.Cluster, Removed: h.Removed}
}

// add adds the next block of the backup to a page, and sends the pages that are full. It fails if
// an earlier request has failed.
func (s *pageSender) add(b archive.Block) error {
	selected, err := s.filter(b)
	if err != nil {
		return err
	}

	if selected.Count > 0 && !s.page.Add(selected, s.maxBytes.Load()) {
		if err := s.flush(); err != nil {
			return err
		}
		s.page.Add(selected, 0)
	}
	s.objects += int64(b.Count)

	isFull := int64(len(s.page.Blocks)) >= s.maxBlocks.Load()
	if isFull || len(s.page.Blocks) == 0 {
		return s.flush()
	}
	return s.ctx.Err()
}

// flush starts to restore the current page, which may be empty. It blocks while too many pages are
// in flight.
func (s *pageSender) flush() error {
	page, objects := s.page, s.objects
	s.page, s.objects = archive.Page{}, 0

	weight := min(int64(page.Bytes), s.memoryBytes)
	if err := s.memory.Acquire(s.ctx, weight); err != nil {
		return err
	}

	s.requests.Go(func() error {
		defer s.memory.Release(weight)
		err := s.restorePage(page.Blocks)
		if err == nil {
			s.job.Update(func(p *job.Progress) { p.Done += objects })
		}
		return err
	})
	return s.ctx.Err()
}

// restorePage restores blocks in one request if it can. Otherwise it restores them one by one with
// retries, which also works under any rate limit.
func (s *pageSender) restorePage(blocks []archive.Block) error {
	if len(blocks) > 1 {
		start := time.Now()
		report, err := s.job.sendPage(s.ctx, s.header, blocks...)
		if err == nil {
			s.job.NoteServed()
			return s.recordReport(report, time.Since(start))
		}
		s.maxBlocks.Store(1)
	}

	for _, b := range blocks {
		start := time.Now()
		report, err := s.job.postRestore(s.ctx, s.header, b)
		if err != nil {
			return err
		}

		if err := s.recordReport(report, time.Since(start)); err != nil {
			return err
		}
	}
	return nil
}

// recordReport handles the response to a request that has taken the given time.
func (s *pageSender) recordReport(report backup.Report, took time.Duration) error {
	if report.Cluster != s.cluster {
		return errOtherCluster
	}

	s.waiting.Reset(slowResponseTime)
	s.job.setPhase("")
	s.maxBytes.Store(min(report.MaxPageBytes, archive.MaxPageBytes))

	switch blocks := s.maxBlocks.Load(); {
	case took < quickPageTime:
		s.maxBlocks.Store(min(2*blocks, archive.MaxPageBlocks))
	case took > slowPageTime:
		s.maxBlocks.Store(max(blocks/2, 1))
	}

	if report.MissesDeletes {
		s.job.omit("the backup lacks the tombstones of some deletes that this cluster may not have seen, so those keys stay, and a counter " +
			"that was created again also keeps its old value; for the exact state of the backup, restore into a new cluster")
	}
	return s.job.recordReport(report)
}

// wait sends the last page, waits for all requests, and returns the first error.
func (s *pageSender) wait() error {
	defer s.waiting.Stop()

	flushErr := s.flush()
	if err := s.requests.Wait(); err != nil {
		return err
	}
	return flushErr
}
