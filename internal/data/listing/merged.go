package listing

import (
	"bytes"
	"slices"
	"time"

	"cartwheel/internal/base/wire"
)

// merging is a page of merged partitions that is being made.
type merging struct {
	*page
	known map[string]bool // buckets that were found: one live record in a bucket is enough
	share budget          // what one walk may cost
	bytes int             // how much one walk may find
	parts []walked        // partitions that are not done
}

// walked says how far a partition was read.
type walked struct {
	at    int    // index of the partition in the request
	reach string // every record below this bound was read
	large bool   // the record at reach costs more than a walk may
}

// A ref is the place of an entry, and of its versions if the request wants them, in scratch.found.
type ref struct{ begin, end, versions int }

const (
	// walksPerPage is how many walks a partition gets for a page. Names beyond the place that the
	// slowest partition has reached are thrown away, about half a walk per partition: shorter walks
	// waste less.
	walksPerPage = 4
	// leastRecords is how many records a walk reads even if the time is over.
	leastRecords = 8
)

// merged makes a page from all partitions of the request. It walks a bit over each of them from the
// same bound on. Then it goes on in the partition that is furthest behind, until the page is full
// or has cost enough. The page has all names below the place that every partition has reached.
func (p *page) merged() (answer, error) {
	walks := len(p.q.partitions) * walksPerPage
	m := &merging{page: p, share: budget{records: max(1, p.cost.records/walks), read: p.cost.read / int64(walks)}}
	// Some of the names are thrown away. With a quarter more than fits, the page is about full.
	enough := p.q.pageBytes * 5 / 4
	m.bytes = enough / walks
	if p.space.buckets {
		m.known = make(map[string]bool)
	}
	p.mem.found, p.mem.refs = p.mem.found[:0], p.mem.refs[:0]
	for at := range p.q.partitions {
		if err := m.walk(walked{at: at, reach: max(p.q.from, p.space.first())}); err != nil {
			return answer{}, err
		}
	}
	for {
		i := m.furthestBehind()
		if i < 0 {
			return m.emit("", true), nil
		}
		least := m.parts[i]
		// Large records go on until the page has read enough: the seeks alone may have taken its time.
		if len(m.mem.found) >= enough || p.q.names > 0 && len(m.mem.refs) >= 2*p.q.names ||
			p.looked >= p.cost.records || p.read >= p.cost.read || !least.large && !time.Now().Before(p.until) {
			return m.emit(least.reach, false), nil
		}
		m.parts = slices.Delete(m.parts, i, i+1)
		if err := m.walk(least); err != nil {
			return answer{}, err
		}
	}
}

// furthestBehind returns the index of the partition that has reached the least, -1 if all are done.
func (m *merging) furthestBehind() int {
	least := -1
	for i := range m.parts {
		p := &m.parts[i]
		if m.known != nil {
			if e := m.space.entryAt(p.reach); m.known[e] {
				p.reach = m.space.past(e) // the bucket was found in another partition
			}
		}
		if least < 0 || p.reach < m.parts[least].reach {
			least = i
		}
	}
	return least
}

// spent reports whether a walk has had its share, after so many records, bytes read, names found,
// and bytes of these names.
func (m *merging) spent(records int, read int64, names, found int) bool {
	return records > 0 && (records >= m.share.records || read >= m.share.read || found >= m.bytes ||
		m.q.names > 0 && names >= m.q.names || records%leastRecords == 0 && !time.Now().Before(m.until))
}

// walk goes on in one partition from w.reach. It keeps how far it came, unless the partition is done.
func (m *merging) walk(w walked) error {
	looked, read, found, names := m.looked, m.read, len(m.mem.found), len(m.mem.refs)
	for ok := m.seek(w.at, w.reach); ok; {
		// A large record waits until its partition is furthest behind. Then its name is sure to be on the page.
		w.large = m.w.Bytes() > m.share.read && string(m.suffix()) > w.reach
		if w.large || m.spent(m.looked-looked, m.read-read, len(m.mem.refs)-names, len(m.mem.found)-found) {
			w.reach = string(m.suffix())
			m.parts = append(m.parts, w)
			return nil
		}
		bound, end, err := m.visit(w.at)
		switch {
		case err != nil || end:
			return err
		case bound == "":
			ok = m.next()
		default:
			ok = m.seek(w.at, bound)
		}
	}
	return m.endError(w.at)
}

// visit looks at the present record and keeps its entry if it matches. It returns where the walk goes
// on, "" for the next record. end means that no record matches from here on.
func (m *merging) visit(at int) (bound string, end bool, err error) {
	m.looked++
	do, entry, next, err := m.space.step(m.suffix())
	switch {
	case err != nil:
		return "", false, err
	case do == stop:
		return "", true, nil
	case do == skip:
		return next, false, nil
	case m.known[string(entry)]:
		return m.space.past(string(entry)), false, nil
	}
	versions, live, err := m.readVersions(at)
	if err != nil || !live {
		return "", false, err
	}
	begin := len(m.mem.found)
	m.mem.found = append(append(m.mem.found, entry...), versions...)
	m.mem.refs = append(m.mem.refs, ref{begin, begin + len(entry), len(m.mem.found)})
	if m.known == nil {
		return "", false, nil
	}
	e := string(entry)
	m.known[e] = true
	return m.space.past(e), false, nil
}

// readVersions returns whether the present record is listed. In mode keysVersions every key is, with its
// versions.
func (m *merging) readVersions(at int) (versions []byte, live bool, err error) {
	if m.q.mode != keysVersions {
		live, err = m.live(at)
		return nil, live, err
	}
	m.read += m.w.Bytes()
	if versions, err = m.w.Versions(); err != nil {
		return nil, false, m.damaged(at)
	}
	return versions, true, nil
}

// emit makes the page from the names below reach, or from all if done, as many as fit.
func (m *merging) emit(reach string, done bool) answer {
	refs, found := m.mem.refs, m.mem.found
	slices.SortFunc(refs, func(a, b ref) int { return bytes.Compare(found[a.begin:a.end], found[b.begin:b.end]) })
	for i, r := range refs {
		e := found[r.begin:r.end]
		if !done && string(e) >= reach {
			break
		}
		m.add(e)
		if m.q.mode == keysVersions {
			m.names = wire.AppendBytes(m.names, found[r.end:r.versions])
		}
		last := i == len(refs)-1
		if !last && (len(m.names) >= m.q.pageBytes || m.q.names > 0 && m.count >= uint64(m.q.names)) {
			if past := m.space.past(string(e)); done || past < reach {
				return answer{from: past}
			}
		}
	}
	if done {
		return answer{finished: len(m.q.partitions)}
	}
	return answer{from: reach}
}
