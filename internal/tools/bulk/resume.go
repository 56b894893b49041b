package bulk

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/stabletext"
	"cartwheel/internal/tools/recordfile"
)

// An interrupted load continues from a [ResumePoint]. The records before that point are stored, but
// so may be any of the later ones. The resumed load sends those again with the same request ids,
// which it derives from the point, so they create no siblings.

// ResumePoint is a place in the input of a load. Its text is opaque to users.
type ResumePoint struct {
	run     uint64 // identifies the first load and all that continue it; never 0
	records int64  // the valid and invalid records before the point
	sum     uint32 // a checksum of those records, the bucket and the mode
	// firstRejected is the number of the first record before the point that the cluster has
	// rejected, from 1, or else 0.
	firstRejected int64
}

func (p ResumePoint) String() string {
	return fmt.Sprintf("%016x-%d-%08x-%d", p.run, p.records, p.sum^p.fieldSum(), p.firstRejected)
}

// fieldSum is mixed into the checksum in the text, so that a typing error in any field is noticed.
func (p ResumePoint) fieldSum() uint32 {
	return extendSum(0, stabletext.Format("%d %d %d", p.run, p.records, p.firstRejected))
}

// ParseResumePoint is the inverse of [ResumePoint.String].
func ParseResumePoint(text string) (ResumePoint, error) {
	text = strings.ToLower(strings.TrimSpace(text))

	var numbers [4]uint64
	bases := [4]int{16, 10, 16, 10}
	for i, field := range strings.SplitN(text, "-", len(numbers)) {
		numbers[i], _ = strconv.ParseUint(field, bases[i], 64) // The comparison below finds every error.
	}

	p := ResumePoint{run: numbers[0], records: int64(numbers[1]), sum: uint32(numbers[2]), firstRejected: int64(numbers[3])}
	p.sum ^= p.fieldSum()
	if p.String() != text || p.run == 0 || p.firstRejected > p.records {
		return ResumePoint{}, errors.New("the text is not one that an interrupted load has printed")
	}
	return p, nil
}

// ErrOtherLoad means that [Loader.Resume] does not fit the input or the settings.
var ErrOtherLoad = errors.New("nothing was stored, because the value of --resume is mistyped, or belongs to a load with another " +
	"input, bucket or flags; copy the command that the interrupted load has printed, or load a changed input with --replace instead")

var errRejectedEarlier = errors.New("the interrupted load could not store this record, and may have reported further ones")

func (l *Loader) isResumed() bool { return l.Resume != ResumePoint{} }

// firstPoint returns the point at the start of the input.
func (l *Loader) firstPoint() ResumePoint {
	p := ResumePoint{run: l.Resume.run}

	// A record that is added or removed changes the ids of all later ones. After StopOnError, however,
	// the user must be able to correct the failed record.
	size := l.FileBytes
	if l.StopOnError {
		size = 0
	}
	p.sum = extendSum(0, stabletext.Format("%q %q %t %d", l.Bucket.Type, l.Bucket.Name, l.Replace, size))

	for p.run == 0 {
		var random [8]byte
		_, _ = rand.Read(random[:]) // It never returns an error.
		p.run = binary.BigEndian.Uint64(random[:])
	}
	return p
}

// after returns the point that follows a record. An invalid record has only its key, if any.
func (p ResumePoint) after(r *recordfile.Record) ResumePoint {
	p.records++
	p.sum = extendSum(p.sum, []byte(r.Key))
	for _, v := range r.Values {
		p.sum = extendSum(p.sum, v.Body)
	}
	if r.Typed != nil {
		p.sum = extendSum(p.sum, r.Typed.JSON)
	}
	return p
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// extendSum adds a field to a checksum. The field's length marks its end.
func extendSum(sum uint32, field []byte) uint32 {
	return crc32.Update(sum, castagnoli, field) + uint32(len(field)) + 1
}

// requestID returns the id for a value of the record that ends at p. If the write replaces what the
// load has read, context is the context of that read. Such a write repeats an earlier one only if
// the key has not changed since, so several records of one key still take effect in their order.
//
// The id does not depend on p.sum, because the user may correct an earlier record before resuming.
func (p ResumePoint) requestID(value int, context string) string {
	b := make([]byte, 0, 128)
	for _, n := range [...]uint64{p.run, uint64(p.records), uint64(value)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}

	id := sha256.Sum256(append(b, context...))
	id[0] |= 0x80 // The id must not look like an idempotency key.
	return hex.EncodeToString(id[:16])
}

// skipLoaded reads the records before l.Resume without storing them. It reports their failures
// again, so that the load ends as one whole run would.
func (l *Loader) skipLoaded(ctx context.Context, in Source) error {
	for l.read.records < l.Resume.records {
		if err := ctx.Err(); err != nil {
			return err
		}

		record, err := l.readRecord(in)
		if invalid, ok := errors.AsType[*recordfile.Error](err); ok {
			l.countFailure(invalid.Position, invalid.Key, errors.New(invalid.Reason))
			continue
		}
		if errors.Is(err, io.EOF) {
			return ErrOtherLoad
		}
		if err != nil {
			return err
		}

		if l.read.records == l.Resume.firstRejected {
			l.countFailure(record.Position, record.Key, errRejectedEarlier)
		}
	}

	if l.read.sum != l.Resume.sum {
		return ErrOtherLoad
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.started = time.Now()
	l.progress.Skipping = false
	l.progress.Skipped, l.progress.SkippedBytes = l.read.records, l.progress.Bytes
	return nil
}

// readRecord reads the next valid or invalid record, and moves l.read and the progress past it.
func (l *Loader) readRecord(in Source) (recordfile.Record, error) {
	record, err := in.Next()
	if invalid, ok := errors.AsType[*recordfile.Error](err); ok {
		record = recordfile.Record{Position: invalid.Position, Key: invalid.Key}
	} else if err != nil {
		return record, err
	}

	l.read = l.read.after(&record)
	l.updateReadPosition(in, record.Position, record.Key)
	if err == nil && l.isResumed() {
		l.sample.add(record.Key, l.read.records, l.Resume)
	}
	return record, err
}

// ResumePoint returns the point from which another load would continue this one. hasGaps reports
// whether the load has read records after that point. ok is false until the load has started to
// store records. ResumePoint is safe for concurrent use.
func (l *Loader) ResumePoint() (p ResumePoint, hasGaps, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.finished == nil {
		return ResumePoint{}, false, false
	}

	p, isAtEnd := l.finished.Position()
	if l.firstRejected <= p.records {
		p.firstRejected = l.firstRejected
	}
	return p, !isAtEnd, true
}

// A span is a series of records that were read together.
type span struct {
	pending atomic.Int64 // the records without an outcome
	hasGap  atomic.Bool  // a resumed load must send one of the records again
	finish  func(isComplete bool)
}

// startSpan registers items, which are the valid records from the previous span up to end.
func (l *Loader) startSpan(items []*loadItem, end ResumePoint, hasGap bool) {
	s := &span{finish: l.finished.Add(end)}
	s.pending.Store(int64(len(items)) + 1)
	for _, i := range items {
		i.span = s
	}
	s.settle(!hasGap)
}

// settle records the outcome of one record. isFinal is false if a resumed load must try it again.
func (s *span) settle(isFinal bool) {
	if !isFinal {
		s.hasGap.Store(true)
	}
	if s.pending.Add(-1) == 0 {
		s.finish(!s.hasGap.Load())
	}
}
