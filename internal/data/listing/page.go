package listing

import (
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/base/wire"
)

// Walker walks over the names of one store's records at one snapshot, in the order of their bytes.
// storage.Names implements it.
type Walker interface {
	// Seek goes to the first record of a partition whose name is not below name. Next goes to the
	// following one. They report whether there is one. If not, Err says why; it is nil at the end.
	Seek(partition uint16, name string) bool
	Next() bool
	Err() error
	Name() []byte        // name of the present record, valid until the next step
	Live() (bool, error) // whether its object is not deleted; an error if the record is damaged
	// Versions returns what the object consists of, without values. That is enough to merge it with
	// other copies.
	Versions() ([]byte, error)
	Bytes() int64 // about as much as Live and Versions read at most
}

// budget bounds the cost of a page. Each partition that is merged gets its share, and gets at least to
// its next record, so that every page makes progress.
type budget struct {
	time    time.Duration
	records int
	read    int64 // bytes of the store
}

// A page is one that is being made for a request.
type page struct {
	q     *request
	space space
	w     Walker
	until time.Time
	cost  budget
	mem   *scratch

	names  []byte // of the answer, in memory of mem
	count  uint64 // of the answer
	looked int    // records read
	read   int64  // bytes read
}

// refusalError means that the member cannot answer for one of the partitions.
type refusalError struct{ refusal }

func (e *refusalError) Error() string { return "listing: " + e.text }

func refuse(at int, format string, args ...any) error {
	return &refusalError{refusal{at, fmt.Sprintf(format, args...)}}
}

// scratch is memory that is used for one page after the other, as a list has thousands.
type scratch struct {
	names []byte // of the answer
	found []byte // when partitions are merged: the entries found, with versions if the request wants them
	refs  []ref  // where the entries are in found
}

// makePage makes the page for q. The caller has checked that this node can answer for all
// partitions. The answer's names are in mem.
func makePage(q *request, w Walker, cost budget, mem *scratch) (answer, error) {
	p := &page{
		q: q, space: newSpace(q.mode, q.typ, q.bucket, q.prefix, q.start), w: w,
		until: time.Now().Add(cost.time), cost: cost, mem: mem, names: mem.names[:0],
	}
	walk := p.merged
	if q.mode.inTurn() {
		walk = p.inTurn
	}
	a, err := walk()
	if r, ok := errors.AsType[*refusalError](err); ok {
		return answer{refused: []refusal{r.refusal}}, nil
	}
	if err != nil {
		return answer{}, err
	}
	a.count, a.names, mem.names = p.count, p.names, p.names
	return a, nil
}

// seek goes to the first record at or above a bound, next to the following one. Both return false
// beyond the records of the space.
func (p *page) seek(at int, bound string) bool {
	return p.w.Seek(p.q.partitions[at], p.space.base+bound) && hasPrefix(p.w.Name(), p.space.base)
}

func (p *page) next() bool { return p.w.Next() && hasPrefix(p.w.Name(), p.space.base) }

func (p *page) suffix() []byte { return p.w.Name()[len(p.space.base):] }

// live reports whether the object of the present record lives. A damaged record may have been
// anything, so another member has to answer.
func (p *page) live(at int) (bool, error) {
	p.read += p.w.Bytes()
	live, err := p.w.Live()
	if err != nil {
		return false, p.damaged(at)
	}
	return live, nil
}

func (p *page) damaged(at int) error {
	return refuse(at, "its replica of %.64q is corrupt", p.suffix())
}

// endError returns an error if damage has ended the walk over a partition.
func (p *page) endError(at int) error {
	if err := p.w.Err(); err != nil {
		return refuse(at, "%v", err)
	}
	return nil
}

// late reports whether the page's time is over. It reads the clock only for each 16th record.
func (p *page) late() bool { return p.looked%16 == 0 && !time.Now().Before(p.until) }

// add puts a name on the page.
func (p *page) add(entry []byte) {
	p.count++
	if p.q.mode != countKeys {
		p.names = wire.AppendBytes(p.names, entry)
	}
}

// full reports whether a page that reads partitions in turn has to end.
func (p *page) full() bool {
	return len(p.names) >= p.q.pageBytes || p.q.names > 0 && p.count >= uint64(p.q.names) ||
		p.looked >= p.cost.records || p.read >= p.cost.read || p.late()
}

// inTurn makes a page from one partition after the other.
func (p *page) inTurn() (answer, error) {
	from := p.q.from
	for at := range p.q.partitions {
		if at > 0 && p.full() {
			return answer{finished: at}, nil
		}
		ok := p.seek(at, max(from, p.space.first()))
		for from = ""; ok; ok = p.next() {
			if p.looked > 0 && p.full() {
				return answer{finished: at, from: string(p.suffix())}, nil
			}
			p.looked++
			do, entry, _, err := p.space.step(p.suffix())
			if err != nil {
				return answer{}, err
			}
			if do == stop {
				break
			}
			live, err := p.live(at)
			if err != nil {
				return answer{}, err
			}
			if live {
				p.add(entry)
			}
		}
		if err := p.endError(at); err != nil {
			return answer{}, err
		}
	}
	return answer{finished: len(p.q.partitions)}, nil
}
