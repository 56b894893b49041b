package scan

import (
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// Walker iterates in bytewise order over the record names in one snapshot of a store.
type Walker interface {
	// Seek moves to the first record of a partition whose name is at least name, and Next moves to
	// the following record. Both report whether there is such a record. If there is none, Err
	// returns the error, or nil at the end of the partition.
	Seek(partition uint16, name string) bool
	Next() bool
	Err() error
	Name() []byte        // name of the current record, valid until the next Seek or Next
	Live() (bool, error) // whether a read would return a value; fails if the record is corrupt
	// SetNow sets the time at which Live decides whether a value has expired. The default is the member's own time.
	SetNow(time.Time)
	// SetPrefix hides the records whose names lack the prefix, so that the walk does not pay for them.
	SetPrefix(string)
	// Preload precedes the first Seek in each partition, which is the first of upcoming. If the walk is
	// waiting for the disk, Preload calls try concurrently for some of these partitions, with other Walkers.
	Preload(upcoming []uint16, try func(w Walker, partition uint16))
	Object() (vclock.Object, error)
	AppendObject(dst []byte) ([]byte, error) // appends the encoding of what Object returns
	Bytes() int64                            // approximate upper bound of the bytes that Live and Object read
}

// budget limits the cost of building a page. In a merged page each partition gets a share of the
// budget, but always advances at least to its next record, so that every page makes progress.
type budget struct {
	time      time.Duration
	records   int
	bytesRead int64 // bytes read from the store
}

// pageBuilder holds the state for building the page of one request.
type pageBuilder struct {
	req       *request
	nameRange nameRange
	walker    Walker
	deadline  time.Time
	budget    budget
	mem       *scratch
	active    *activePage

	isInternal, isMisplaced func(name string) bool // may be nil

	names       []byte // encoded names of the response, backed by mem
	count       uint64
	recordsRead int
	bytesRead   int64
}

// refusalError means that this node cannot list one of the requested partitions.
type refusalError struct{ refusal }

func (e *refusalError) Error() string { return "scan: " + e.reason }

// newRefusalError returns a refusalError for the partition with the given index in the request.
func newRefusalError(index int, format string, args ...any) error {
	return &refusalError{refusal{index, fmt.Sprintf(format, args...)}}
}

// scratch holds buffers that are reused between pages, because a read can have thousands of
// pages.
type scratch struct {
	names []byte
	found []byte     // entries collected for a merged page, with their payloads
	refs  []entryRef // locations of the entries in found
}

// newPageBuilder returns a builder whose response aliases mem. The caller must have checked that this
// node may serve all requested partitions.
func newPageBuilder(req *request, cost budget, mem *scratch, active *activePage) *pageBuilder {
	return &pageBuilder{
		req: req, nameRange: newNameRange(req.mode, req.typ, req.bucket, req.prefix, req.start),
		deadline: time.Now().Add(cost.time), budget: cost, mem: mem, active: active, names: mem.names[:0],
	}
}

// walk builds the page from the store's records or hints. If a partition cannot be read, for example
// because of a corrupt record, the response refuses that partition and has no names.
func (p *pageBuilder) walk(store Store) (resp response, err error) {
	build := p.buildMerged
	if p.req.mode.isSequential() || p.req.mode == records {
		build = p.buildSequential
	}

	err = store.Walk(p.req.hintsFor, func(w Walker) (err error) {
		p.walker = w
		w.SetPrefix(p.nameRange.commonPrefix())
		w.SetNow(time.UnixMilli(p.req.scanTime))

		resp, err = build()
		resp = p.finish(resp)
		if r, ok := errors.AsType[*refusalError](err); ok {
			resp, err = response{refused: []refusal{r.refusal}}, nil
		}
		return err
	})
	return resp, err
}

// finish adds the collected names to a response.
func (p *pageBuilder) finish(resp response) response {
	resp.count, resp.names, p.mem.names = p.count, p.names, p.names
	return resp
}

// seek moves to the first record at or above bound, in the partition with the given index in the
// request. It returns false if that record is outside the name range.
func (p *pageBuilder) seek(index int, bound string) bool {
	defer p.active.noteProgress()
	return p.walker.Seek(p.req.partitions[index], p.nameRange.base+bound)
}

// nameSuffix returns the name of the current record without the prefix that all listed records
// share. In a list of keys, the result is the key.
func (p *pageBuilder) nameSuffix() []byte { return p.walker.Name()[len(p.nameRange.base):] }

// maxRowBytes is the size beyond which a page of a list has a key without its values.
const maxRowBytes = 64 << 10

// appendPayload appends what follows the name of the current record on the page, and reports
// whether the record belongs there. If the record is corrupt, it refuses the partition with the given
// index, so that another owner is read.
func (p *pageBuilder) appendPayload(dst []byte, index int) (_ []byte, belongs bool, err error) {
	m, size := p.req.mode, p.walker.Bytes()
	p.bytesRead += size

	switch {
	case m == records:
		belongs = !p.isHiddenRecord(p.walker.Name())
	case m.hasDeleted():
		belongs = true
	default:
		belongs, err = p.walker.Live()
	}

	isLarge := m != records && size > int64(min(maxRowBytes, p.req.pageBytes))
	switch {
	case err != nil || !belongs || !m.hasPayloads():
	case m == keysWithVersions:
		dst, err = p.appendVersions(dst)
	case !isLarge:
		dst, err = p.walker.AppendObject(dst)
	case m == allObjects:
		dst, err = p.appendVersions(append(dst, withoutValues))
	default:
		dst = append(dst, withoutValues)
	}

	if err != nil {
		return dst, false, p.corruptRecordError(index, err)
	}
	return dst, belongs, nil
}

func (p *pageBuilder) appendVersions(dst []byte) ([]byte, error) {
	o, err := p.walker.Object()
	return appendVersions(dst, o), err
}

func (p *pageBuilder) corruptRecordError(index int, cause error) error {
	if p.req.mode == records {
		const advice = "if no other owner can repair this key, restore it, overwrite it or delete it"
		return newRefusalError(index, "%.100s: %.70v; %s", PathOf(string(p.walker.Name())), cause, advice)
	}
	return newRefusalError(index, "its replica of %.64q is corrupt", p.nameSuffix())
}

// walkError returns a refusal if an error, such as corruption, has cut short the walk over a
// partition.
func (p *pageBuilder) walkError(index int) error {
	if err := p.walker.Err(); err != nil {
		return newRefusalError(index, "%v", err)
	}
	return nil
}

// isPastDeadline reports whether the page's deadline has passed. It reads the clock only for every
// 16th record.
func (p *pageBuilder) isPastDeadline() bool {
	return p.recordsRead%16 == 0 && !time.Now().Before(p.deadline)
}

// add adds an entry to the page. In mode countKeys it only counts the entry.
func (p *pageBuilder) add(entry, payload []byte) {
	p.count++
	if p.req.mode != countKeys {
		p.names = wire.AppendBytes(p.names, entry)
	}
	if p.req.mode.hasPayloads() {
		p.names = wire.AppendBytes(p.names, payload)
	}
}

// isFull reports whether a sequential page has reached its size limit or spent its budget.
func (p *pageBuilder) isFull() bool {
	return len(p.names) >= p.req.pageBytes || p.req.maxNames > 0 && p.count >= uint64(p.req.maxNames) ||
		p.recordsRead >= p.budget.records || p.bytesRead >= p.budget.bytesRead || p.isPastDeadline()
}

// buildSequential builds an unsorted page by scanning the requested partitions one after another.
func (p *pageBuilder) buildSequential() (response, error) {
	from, try := p.req.from, p.tryPartition
	for index := range p.req.partitions {
		if index > 0 && p.isFull() {
			return response{finished: index}, nil
		}
		p.walker.Preload(p.req.partitions[index:], try)
		ok := p.seek(index, max(from, p.nameRange.firstBound()))
		for from = ""; ok; ok = p.walker.Next() {
			if p.recordsRead > 0 && p.isFull() {
				return response{finished: index, from: string(p.nameSuffix())}, nil
			}
			p.recordsRead++
			act, entry, _, err := p.nameRange.matchRecord(p.nameSuffix())
			if err != nil {
				return response{}, err
			}
			if act == actionStop {
				break
			}
			var belongs bool
			if p.mem.found, belongs, err = p.appendPayload(p.mem.found[:0], index); err != nil {
				return response{}, err
			}
			if belongs {
				p.add(entry, p.mem.found)
			}
		}
		if err := p.walkError(index); err != nil {
			return response{}, err
		}
	}
	return response{finished: len(p.req.partitions)}, nil
}
