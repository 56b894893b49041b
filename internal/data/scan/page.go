package scan

import (
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/base/wire"
)

// Walker iterates in bytewise order over the record names in one snapshot of a store. Package node
// implements it with storage.Names.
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
	// Versions returns the current object without its values, which is enough to merge it with
	// other replicas (see [EncodeVersions]).
	Versions() ([]byte, error)
	Bytes() int64 // approximate upper bound of the bytes that Live and Versions read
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

// scratch holds buffers that are reused between pages, because a listing can have thousands of
// pages.
type scratch struct {
	names []byte
	found []byte     // entries collected for a merged page, with their versions if requested
	refs  []entryRef // locations of the entries in found
}

// buildPage builds the response to a page request. If a partition cannot be read, for example
// because of a corrupt record, the response refuses that partition and has no names. The caller
// must have checked that this node may serve all requested partitions. The response's names alias
// mem.
func buildPage(req *request, w Walker, cost budget, mem *scratch, active *activePage) (response, error) {
	p := &pageBuilder{
		req: req, nameRange: newNameRange(req.mode, req.typ, req.bucket, req.prefix, req.start), walker: w,
		deadline: time.Now().Add(cost.time), budget: cost, mem: mem, active: active, names: mem.names[:0],
	}
	w.SetPrefix(p.nameRange.commonPrefix())
	w.SetNow(time.UnixMilli(req.scanTime))
	build := p.buildMerged
	if req.mode.isSequential() {
		build = p.buildSequential
	}
	resp, err := build()
	if r, ok := errors.AsType[*refusalError](err); ok {
		return response{refused: []refusal{r.refusal}}, nil
	}
	if err != nil {
		return response{}, err
	}
	resp.count, resp.names, mem.names = p.count, p.names, p.names
	return resp, nil
}

// seek moves to the first record at or above bound, in the partition with the given index in the
// request. It returns false if that record is outside the name range.
func (p *pageBuilder) seek(index int, bound string) bool {
	defer p.active.noteProgress()
	return p.walker.Seek(p.req.partitions[index], p.nameRange.base+bound)
}

// nameSuffix returns the name of the current record without the prefix that all listed records
// share. In a listing of keys, the result is the key.
func (p *pageBuilder) nameSuffix() []byte { return p.walker.Name()[len(p.nameRange.base):] }

// isLive reports whether the current record has a live object. If the record is corrupt, isLive
// refuses the partition so that another owner lists it.
func (p *pageBuilder) isLive(index int) (bool, error) {
	p.bytesRead += p.walker.Bytes()
	live, err := p.walker.Live()
	if err != nil {
		return false, p.corruptRecordError(index)
	}
	return live, nil
}

func (p *pageBuilder) corruptRecordError(index int) error {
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
func (p *pageBuilder) add(entry []byte) {
	p.count++
	if p.req.mode != countKeys {
		p.names = wire.AppendBytes(p.names, entry)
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
			live, err := p.isLive(index)
			if err != nil {
				return response{}, err
			}
			if live {
				p.add(entry)
			}
		}
		if err := p.walkError(index); err != nil {
			return response{}, err
		}
	}
	return response{finished: len(p.req.partitions)}, nil
}
