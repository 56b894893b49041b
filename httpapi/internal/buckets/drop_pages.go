package buckets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/repair/throttle"
	"cartwheel/quorum"
	"cartwheel/ring"
)

const (
	// A drop reads a page of keys, and then deletes them together, so that the deletes share their
	// commits. A page costs several round trips and a seek in every partition of its part, however few
	// keys it has. The pages therefore grow until their size adds dropPageTime, which limits the age of
	// a row and the burst between two waits.
	minDropPageKeys = 16
	maxDropPageKeys = 1024 // for all drops of a node together, so that they leave room for clients
	dropPageBytes   = 4 << 20
	dropPageTime    = 500 * time.Millisecond
	// maxDropParts leaves 16 of 256 partitions in a part, so that its deletes still reach many members.
	maxDropParts = 16
	// maxDropReads limits the keys of a page that are read by themselves at once.
	maxDropReads = 128

	// dropRechecks is how often a drop returns to the keys whose latest write no read has found.
	// The rechecks span several rounds of hinted handoff.
	dropRechecks = 30

	// This node pays one unit of its throttle for coordinating the deletes of coordinatedPerUnit
	// keys. Each owner pays one unit for a key.
	coordinatedPerUnit = 4
	typicalOwners      = 3
)

var errMissedWrite = errors.New("the key's latest write has not reached a majority of its owners yet; " +
	"repeat the drop when hinted handoff has finished")

// A dropPosition says where a pass continues in one part of the bucket.
type dropPosition struct {
	part  scan.Part
	start string
}

// firstDropPositions divides a drop into parts that have about one full page or more.
func firstDropPositions(keys int64) []dropPosition {
	count := int(min(keys/maxDropPageKeys, maxDropParts))
	count = max(count, 1)

	positions := make([]dropPosition, count)
	for i := range positions {
		positions[i].part = scan.Part{Index: i, Count: count}
	}
	return positions
}

// deleteAll deletes the keys of the drop. A range read also sees writes that exist only as hints, but the
// delete of a data type removes only what its owner has. Such keys therefore wait for a further pass.
func (d *drop) deleteAll(ctx context.Context) error {
	d.group.drops.Add(1)
	defer d.group.drops.Add(-1)

	d.pageSize = pageSize{keys: minDropPageKeys}
	positions := firstDropPositions(d.total.Load())

	for pass := 0; ; pass++ {
		var waiting []dropPosition
		for _, at := range positions {
			missed, err := d.deleteFrom(ctx, at)
			if err != nil {
				return err
			}
			if missed != "" {
				waiting = append(waiting, dropPosition{at.part, missed})
			}
		}

		switch {
		case len(waiting) == 0:
			return nil
		case pass == dropRechecks:
			return keyError(waiting[0].start, errMissedWrite)
		}

		d.hasCountedKept = true
		positions = waiting
		if err := timeutil.Sleep(ctx, dropRetryDelay); err != nil {
			return err
		}
	}
}

// deleteFrom makes one pass over the rest of a part, at the rate of the repair throttles. It
// returns the first key that must wait, or "".
func (d *drop) deleteFrom(ctx context.Context, at dropPosition) (firstMissed string, err error) {
	for isLast := false; !isLast; {
		share := maxDropPageKeys / int(d.group.drops.Load())
		d.pageSize.keys = min(d.pageSize.keys, share)

		began := time.Now()
		var page []scan.Row
		if page, isLast, err = d.readPage(ctx, at); err != nil || len(page) == 0 {
			return firstMissed, err
		}

		missed, err := d.deleteThrottled(ctx, page)
		if err != nil {
			return "", err
		}
		if firstMissed == "" {
			firstMissed = missed
		}
		at.start = page[len(page)-1].Key + "\x00"

		// The last page of a part can be too short to show the pace.
		if !isLast {
			d.pageSize = d.pageSize.next(time.Since(began))
		}
	}
	return firstMissed, nil
}

// pageSize is the size of a drop's next page.
type pageSize struct {
	keys      int
	fixedTime time.Duration // what a page takes however small it is, as far as the earlier pages show
}

// next returns the size that follows a page of size s, given its duration.
func (s pageSize) next(took time.Duration) pageSize {
	if s.keys == minDropPageKeys || took < s.fixedTime {
		s.fixedTime = took
	}

	switch added := took - s.fixedTime; {
	case added < dropPageTime/2:
		s.keys = min(2*s.keys, maxDropPageKeys)
	case added > dropPageTime:
		s.keys = max(s.keys/2, minDropPageKeys)
	}
	return s
}

func (d *drop) readPage(ctx context.Context, at dropPosition) (page []scan.Row, isLast bool, err error) {
	err = d.readRange(func(q scan.Query) error {
		q.Part, q.Start, q.Limit = at.part, at.start, d.pageSize.keys
		page, isLast, err = scan.ReadPage(ctx, d.group.cfg.Lister, q, dropPageBytes)
		return err
	})
	return page, isLast, err
}

// deleteThrottled is like deletePage, but also waits until the throttles allow the next page. A wait
// before the deletes would let the rows grow old.
func (d *drop) deleteThrottled(ctx context.Context, page []scan.Row) (firstMissed string, err error) {
	steps, ctx := errgroup.WithContext(ctx)
	steps.Go(func() error { return d.waitForThrottles(ctx, page) })
	steps.Go(func() (err error) {
		firstMissed, err = d.deletePage(ctx, page)
		return err
	})

	err = steps.Wait()
	return firstMissed, err
}

// waitForThrottles charges this node for coordinating the deletes of a page and for the values that
// it has read, and charges the owners for the deletes.
func (d *drop) waitForThrottles(ctx context.Context, page []scan.Row) error {
	background := d.group.cfg.Background
	readCost := throttle.ScanCost(0, int(d.unchargedBytes.Swap(0)))

	if background.ChargeOwners == nil {
		return background.Wait(ctx, max(typicalOwners*len(page), readCost))
	}

	if err := background.Wait(ctx, max(len(page)/coordinatedPerUnit, readCost)); err != nil {
		return err
	}

	keys := make([]ring.Key, len(page))
	for i := range page {
		keys[i] = d.keyOf(page[i].Key)
	}
	return background.ChargeOwners(ctx, keys)
}

// deletePage deletes the keys of a page, and returns the first key that must wait, or "".
func (d *drop) deletePage(ctx context.Context, page []scan.Row) (firstMissed string, err error) {
	deletes, ctx := errgroup.WithContext(ctx)
	isMissed := make([]bool, len(page))
	readSlots := make(chan struct{}, maxDropReads)
	now := d.group.cfg.Clock.Now()

	// If the last write wins, a tombstone also hides what was written since the read. Such a key is
	// therefore read just before its delete.
	trustsRows := !d.consistent && !d.options.Lossy

	var together quorum.Group
	starter := together.Join(ctx) // The first deletes wait until the last one has joined.

	for i := range page {
		row := &page[i]
		var member *quorum.Member
		if trustsRows && row.CanReplaceRead(now, d.options.R, d.options.PR) {
			member = together.Join(ctx)
		}

		deletes.Go(func() error {
			if member == nil {
				readSlots <- struct{}{}
				defer func() { <-readSlots }()
			}

			err := d.deleteWithRetries(ctx, row, member)
			if isMissed[i] = errors.Is(err, errMissedWrite); err == nil || isMissed[i] {
				return nil
			}
			return keyError(row.Key, err)
		})
	}

	starter.Leave()
	err = deletes.Wait()
	if i := slices.Index(isMissed, true); i >= 0 {
		firstMissed = page[i].Key
	}
	return firstMissed, err
}

func keyError(key string, err error) error {
	return fmt.Errorf("delete the key %q: %s", key, dropCause(err))
}
