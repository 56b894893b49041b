package testdisk

import (
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"time"
)

const (
	sectorSize       = 4096
	maxOperationSize = 256 << 10
	burstTime        = 100 * time.Millisecond

	// maxCachedSectors bounds the write cache. A full cache flushes itself.
	maxCachedSectors = 64 << 20 / sectorSize
)

// errInjected is the result of an operation that the test wants to fail.
var errInjected = errors.New("injected I/O error")

// operation is a read, a write or a flush.
type operation struct {
	id           uint64
	opcode       uint32
	offset, size int64
	data         []byte // the source of a write, or the destination of a read
	due          time.Time
}

// drive is the behavior of a disk: when an operation completes, and with which result.
type drive struct {
	image  *os.File
	state  state
	counts Counts

	speed           Speed
	iops, bandwidth budget
	errorLatency    time.Duration

	badSectors map[int64]bool
	unflushed  map[int64][]byte // each cached sector's durable contents, or nil without a write cache
}

// budget hands out the time of a limited resource in the order of the requests.
type budget struct{ usedUntil time.Time }

// spend returns how long an operation must wait for its amount. A rate of zero is unlimited.
func (b *budget) spend(now time.Time, amount, perSecond int64) time.Duration {
	if perSecond == 0 {
		return 0
	}

	backlog := max(b.usedUntil.Sub(now), -burstTime)
	backlog += time.Duration(amount * int64(time.Second) / perSecond)
	b.usedUntil = now.Add(backlog)
	return max(backlog, 0)
}

func (d *drive) apply(c command) error {
	if c.Speed != nil {
		d.speed = *c.Speed
	}
	if c.State != nil {
		d.state = *c.State
	}
	if c.ErrorLatency != 0 {
		d.errorLatency = c.ErrorLatency
	}
	if c.EnableWriteCache {
		d.unflushed = map[int64][]byte{}
	}
	if c.ResetCounts {
		inFlight := d.counts.ReadsInFlight
		d.counts = Counts{ReadsInFlight: inFlight, MaxReadsInFlight: inFlight}
	}
	for _, sector := range c.BadSectors {
		d.badSectors[sector] = true
	}

	if d.state == powerless {
		return d.loseCache()
	}
	return nil
}

// admit counts a new operation, and returns how long the operation takes.
func (d *drive) admit(op operation, now time.Time) time.Duration {
	var errorWait time.Duration
	if d.mustFail(op) {
		errorWait = d.errorLatency
	}

	switch op.opcode {
	case opFsync:
		d.counts.Flushes++
		return errorWait
	case opWrite:
		d.counts.Writes++
		d.counts.WrittenBytes += op.size
	case opRead:
		d.counts.Reads++
		d.counts.ReadBytes += op.size
		d.counts.ReadsInFlight++
		d.counts.MaxReadsInFlight = max(d.counts.MaxReadsInFlight, d.counts.ReadsInFlight)
	}

	iopsWait := d.iops.spend(now, 1, int64(d.speed.IOPS))
	bandwidthWait := d.bandwidth.spend(now, op.size, int64(d.speed.MBPerSecond)*1e6)
	return max(iopsWait, bandwidthWait) + d.speed.Latency + errorWait
}

// perform completes an admitted operation. Any error but errInjected comes from the image file.
func (d *drive) perform(op operation) error {
	if op.opcode == opRead {
		d.counts.ReadsInFlight--
	}
	if d.mustFail(op) {
		d.counts.Failed++
		return errInjected
	}

	switch op.opcode {
	case opRead:
		_, err := d.image.ReadAt(op.data, op.offset)
		return err
	case opWrite:
		return d.write(op)
	default:
		clear(d.unflushed)
		return nil
	}
}

func (d *drive) mustFail(op operation) bool {
	if d.state == failing || d.state == powerless {
		return true
	}
	if op.opcode != opRead {
		return false
	}

	for sector := range sectorsOf(op.offset, op.size) {
		if d.badSectors[sector] {
			return true
		}
	}
	return d.state == failingReads
}

func (d *drive) write(op operation) error {
	if len(d.unflushed) >= maxCachedSectors {
		clear(d.unflushed)
	}

	for sector := range sectorsOf(op.offset, op.size) {
		delete(d.badSectors, sector)

		entersCache := d.unflushed != nil && d.unflushed[sector] == nil
		if entersCache {
			d.unflushed[sector] = make([]byte, sectorSize)
			if _, err := d.image.ReadAt(d.unflushed[sector], sector*sectorSize); err != nil {
				return err
			}
		}
	}

	_, err := d.image.WriteAt(op.data, op.offset)
	return err
}

// loseCache gives a random half of the unflushed sectors their earlier contents.
func (d *drive) loseCache() error {
	for sector, durable := range d.unflushed {
		if rand.N(2) == 0 {
			continue
		}
		if _, err := d.image.WriteAt(durable, sector*sectorSize); err != nil {
			return fmt.Errorf("undo a cached write: %w", err)
		}
	}

	clear(d.unflushed)
	return nil
}

// sectorsOf yields the numbers of the sectors that a range of bytes touches.
func sectorsOf(offset, size int64) iter.Seq[int64] {
	return func(yield func(int64) bool) {
		for sector := offset / sectorSize; sector*sectorSize < offset+size; sector++ {
			if !yield(sector) {
				return
			}
		}
	}
}
