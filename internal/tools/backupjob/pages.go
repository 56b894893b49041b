package backupjob

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"cartwheel/internal/base/watermark"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
)

// A restore starts with one block in each page. The number doubles after a quick request and halves
// after a slow one, so that a page under a strict rate limit stays far below the node's timeout.
const (
	quickPageTime = 4 * time.Second
	slowPageTime  = 30 * time.Second
)

// fullPagesInFlight limits the memory of a restore, here and on the nodes.
const fullPagesInFlight = 4

// pageSender groups the blocks of a restore into pages, and restores those concurrently. Only one
// goroutine may call its methods.
type pageSender struct {
	job      *Job
	header   archive.Header
	ctx      context.Context
	requests *errgroup.Group
	filter   blockFilter

	memory      *semaphore.Weighted // counts the unpacked bytes in flight
	memoryBytes int64               // 0 for a node that does not report its limit
	maxBlocks   atomic.Int64        // for the next page
	maxBytes    atomic.Uint64       // for the next page, as the latest response has asked

	page archive.Page
	// A position is a number of the backup's objects, including those that the filter removes.
	pageStart, position int64
	finished            *watermark.Tracker[int64]

	warnOfDeletes func()
}

// newPageSender returns a sender whose first block has the position start. first is the report on
// the backup's header h.
func (j *Job) newPageSender(ctx context.Context, h archive.Header, first backup.Report, start int64) *pageSender {
	s := &pageSender{
		job: j, header: blockHeader(h), filter: j.newPrefixFilter(),
		pageStart: start, position: start, finished: watermark.New(start),
	}

	s.requests, s.ctx = errgroup.WithContext(ctx)
	s.requests.SetLimit(4)
	if j.Fast {
		s.requests.SetLimit(8)
	}

	s.maxBlocks.Store(1)
	s.memoryBytes = fullPagesInFlight * int64(min(first.MaxPageBytes, archive.MaxPageBytes))
	s.memory = semaphore.NewWeighted(s.memoryBytes)

	s.warnOfDeletes = sync.OnceFunc(func() {
		j.Notify("the backup lacks the tombstones of some deletes that this cluster has not seen, so those keys stay, and a counter that " +
			"was created again also keeps its old value; for the exact state of the backup, restore into a new cluster")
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
	s.position += int64(b.Count)

	isFull := int64(len(s.page.Blocks)) >= s.maxBlocks.Load()
	if isFull || len(s.page.Blocks) == 0 {
		return s.flush()
	}
	return s.ctx.Err()
}

// flush starts to restore the current page, which may be empty. It blocks while too many pages are
// in flight.
func (s *pageSender) flush() error {
	page, objects := s.page, s.position-s.pageStart
	s.page, s.pageStart = archive.Page{}, s.position
	finish := s.finished.Add(s.position)

	weight := min(int64(page.Bytes), s.memoryBytes)
	if err := s.memory.Acquire(s.ctx, weight); err != nil {
		finish(false)
		return err
	}

	s.requests.Go(func() error {
		defer s.memory.Release(weight)
		err := s.restorePage(page.Blocks)
		if err == nil {
			s.job.updateProgress(func(p *Progress) { p.Done += objects })
		}
		finish(err == nil)
		return err
	})
	return s.ctx.Err()
}

// restorePage restores blocks in one request if it can. Otherwise it restores them one by one with
// retries, which also works under any rate limit.
func (s *pageSender) restorePage(blocks []archive.Block) error {
	if len(blocks) > 1 {
		start := time.Now()
		report, err := s.job.postRestoreWith(s.ctx, restoreMode{triesOnce: true}, s.header, blocks...)
		if err == nil {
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
	s.maxBytes.Store(min(report.MaxPageBytes, archive.MaxPageBytes))

	switch blocks := s.maxBlocks.Load(); {
	case took < quickPageTime:
		s.maxBlocks.Store(min(2*blocks, archive.MaxPageBlocks))
	case took > slowPageTime:
		s.maxBlocks.Store(max(blocks/2, 1))
	}

	if report.MissesDeletes {
		s.warnOfDeletes()
	}
	return s.job.recordReport(report)
}

// wait sends the last page, waits for all requests, and returns the first error.
func (s *pageSender) wait() error {
	flushErr := s.flush()
	if err := s.requests.Wait(); err != nil {
		return err
	}
	return flushErr
}
