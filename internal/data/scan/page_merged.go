package scan

import (
	"bytes"
	"slices"
	"time"
)

// pageMerger builds a sorted page from several local partitions.
type pageMerger struct {
	*pageBuilder
	seenBuckets map[string]bool // buckets in which a live record was found; nil in a list of keys
	walkBudget  budget          // the cost limit of one walk
	walkBytes   int             // the most bytes of names that one walk may collect
	largeBytes  int64           // the size beyond which a record is read only if it is certain to be on the page
	walkNames   int             // the most names that one walk may collect, or 0 for no limit
	settled     int             // the leading entries of scratch.refs that every partition has passed
	settledSize int             // the bytes of the settled entries
	cursors     []cursor        // the unfinished partitions
}

// cursor is the position up to which a partition has been read.
type cursor struct {
	index         int    // index of the partition in the request
	bound         string // all records below this bound have been read
	atLargeRecord bool   // the record at bound exceeds largeBytes
	recordsRead   int    // by all walks of the partition
	isCutShort    bool   // walkNames has ended the walks before they had read minWalkRecords
}

// An entryRef locates an entry in scratch.found. The entry's payload, if the mode has one,
// lies between end and payloadEnd.
type entryRef struct{ start, end, payloadEnd int }

const (
	// walksPerPage is the number of walks into which each partition's share of a page is divided.
	// Names beyond the position of the slowest partition are discarded, which wastes about half a
	// walk per partition. Shorter walks therefore waste less.
	walksPerPage = 4
	// minWalkRecords is the number of records that a walk reads even after the page's deadline.
	minWalkRecords = 8
)

// buildMerged builds a sorted page from all partitions of the request. It first walks a short way
// into each partition from the same bound. It then repeatedly advances the partition that is
// furthest behind, until the page is full or its budget is spent. The page contains all names below
// the bound that every partition has reached.
func (p *pageBuilder) buildMerged() (response, error) {
	walks := len(p.req.partitions) * walksPerPage
	m := &pageMerger{pageBuilder: p, walkBudget: budget{records: max(1, p.budget.records/walks), bytesRead: p.budget.bytesRead / int64(walks)}}
	// Some names will be discarded, so collect a quarter more than fits in order to fill the page.
	targetBytes := p.req.pageBytes * 5 / 4
	m.walkBytes = targetBytes / walks
	m.largeBytes = m.walkBudget.bytesRead
	if p.req.mode.hasValues() {
		m.largeBytes = min(m.largeBytes, int64(max(m.walkBytes, minPageBytes)))
	}
	m.walkNames = namesPerWalk(p.req.maxNames, len(p.req.partitions))
	if p.nameRange.buckets {
		m.seenBuckets = make(map[string]bool)
	}
	p.mem.found, p.mem.refs = p.mem.found[:0], p.mem.refs[:0]
	try := p.tryPartition
	for index := range p.req.partitions {
		p.walker.Preload(p.req.partitions[index:], try)
		if err := m.walkPartition(cursor{index: index, bound: max(p.req.from, p.nameRange.firstBound())}); err != nil {
			return response{}, err
		}
	}
	for {
		i := m.furthestBehind()
		if i < 0 {
			return m.finishPage("", true), nil
		}
		slowest := m.cursors[i]
		mayHaveEnoughNames := p.req.maxNames > 0 && len(m.mem.refs) >= p.req.maxNames
		hasEnoughNames := mayHaveEnoughNames && m.settleBelow(slowest.bound) >= p.req.maxNames
		hasEnoughBytes := len(m.mem.found) >= targetBytes && m.fillsPageBelow(slowest.bound)

		// The seeks alone may have used up the time, and the next page would repeat them. The deadline
		// therefore applies neither to a walk that was cut short, nor at a large record, where the
		// limit on bytes read ends the page.
		isOverdue := !slowest.isCutShort && !slowest.atLargeRecord && !time.Now().Before(p.deadline)
		if hasEnoughBytes || hasEnoughNames ||
			p.recordsRead >= p.budget.records || p.bytesRead >= p.budget.bytesRead || isOverdue {
			return m.finishPage(slowest.bound, false), nil
		}
		m.cursors = slices.Delete(m.cursors, i, i+1)
		if err := m.walkPartition(slowest); err != nil {
			return response{}, err
		}
	}
}

// settleBelow returns the number of collected entries below bound, which must not decrease between
// calls. It moves those entries to the front, so that later calls need not compare them again.
func (m *pageMerger) settleBelow(bound string) int {
	refs := m.mem.refs
	for i := m.settled; i < len(refs); i++ {
		if string(m.mem.found[refs[i].start:refs[i].end]) < bound {
			m.settledSize += refs[i].payloadEnd - refs[i].start
			refs[i], refs[m.settled] = refs[m.settled], refs[i]
			m.settled++
		}
	}
	return m.settled
}

// fillsPageBelow reports whether the collected entries below bound fill the page. If names are long,
// one name from each partition already exceeds the page's size, although few of them are below bound.
// The entries above bound take bounded memory, because they come from each partition's last walk.
func (m *pageMerger) fillsPageBelow(bound string) bool {
	m.settleBelow(bound)
	return m.settledSize >= m.req.pageBytes
}

// furthestBehind returns the index in m.cursors of the partition with the lowest scan position, or
// -1 if all partitions are finished. In a list of buckets, it first moves each cursor past its
// current bucket if that bucket has already been found.
func (m *pageMerger) furthestBehind() int {
	lowest := -1
	for i := range m.cursors {
		p := &m.cursors[i]
		if m.seenBuckets != nil {
			if e := m.nameRange.entryAt(p.bound); m.seenBuckets[e] {
				p.bound = m.nameRange.boundAfter(e) // The bucket was found in another partition.
			}
		}
		if lowest < 0 || p.bound < m.cursors[lowest].bound {
			lowest = i
		}
	}
	return lowest
}

// isWalkBudgetSpent reports whether a walk must stop, given the records and bytes that it has read,
// the names that it has found, and the size of those names.
func (m *pageMerger) isWalkBudgetSpent(records int, read int64, names, found int) bool {
	return records > 0 && (records >= m.walkBudget.records || read >= m.walkBudget.bytesRead || found >= m.walkBytes ||
		m.hasWalkNames(names) || records%minWalkRecords == 0 && !time.Now().Before(m.deadline))
}

// hasWalkNames reports whether a walk that has found this many names may collect no more.
func (m *pageMerger) hasWalkNames(names int) bool { return m.walkNames > 0 && names >= m.walkNames }

// walkPartition collects entries of one partition from cur.bound until the walk's budget is spent.
// It saves the new cursor, unless the partition is finished.
func (m *pageMerger) walkPartition(cur cursor) error {
	records, read, found, names := m.recordsRead, m.bytesRead, len(m.mem.found), len(m.mem.refs)
	for ok := m.seek(cur.index, cur.bound); ok; {
		// Defer a large record until its partition is furthest behind. Only then is its name
		// certain to be on the page, so that reading it is not wasted.
		cur.atLargeRecord = m.walker.Bytes() > m.largeBytes && string(m.nameSuffix()) > cur.bound
		if cur.atLargeRecord || m.isWalkBudgetSpent(m.recordsRead-records, m.bytesRead-read, len(m.mem.refs)-names, len(m.mem.found)-found) {
			cur.bound = string(m.nameSuffix())
			cur.recordsRead += m.recordsRead - records
			cur.isCutShort = m.hasWalkNames(len(m.mem.refs)-names) && cur.recordsRead < minWalkRecords
			m.cursors = append(m.cursors, cur)
			return nil
		}
		bound, end, err := m.visitRecord(cur.index)
		switch {
		case err != nil || end:
			return err
		case bound == "":
			ok = m.walker.Next()
		default:
			ok = m.seek(cur.index, bound)
		}
	}
	return m.walkError(cur.index)
}

// visitRecord collects the entry of the current record if it matches the query. It returns the
// bound at which the walk continues, or "" for the next record. end is true if no later record can
// match.
func (m *pageMerger) visitRecord(index int) (bound string, end bool, err error) {
	m.recordsRead++
	act, entry, next, err := m.nameRange.matchRecord(m.nameSuffix())
	switch {
	case err != nil:
		return "", false, err
	case act == actionStop:
		return "", true, nil
	case act == actionSkip:
		return next, false, nil
	case m.seenBuckets[string(entry)]:
		return m.nameRange.boundAfter(string(entry)), false, nil
	}

	start := len(m.mem.found)
	found, belongs, err := m.appendPayload(append(m.mem.found, entry...), index)
	if err != nil || !belongs {
		m.mem.found = found[:start]
		return "", false, err
	}
	m.mem.found = found
	m.mem.refs = append(m.mem.refs, entryRef{start, start + len(entry), len(m.mem.found)})
	if m.seenBuckets == nil {
		return "", false, nil
	}
	e := string(entry)
	m.seenBuckets[e] = true
	return m.nameRange.boundAfter(e), false, nil
}

// finishPage sorts the collected entries and adds as many to the page as fit. Unless all partitions
// are done, it adds only entries below bound.
func (m *pageMerger) finishPage(bound string, done bool) response {
	refs, found := m.mem.refs, m.mem.found
	slices.SortFunc(refs, func(a, b entryRef) int { return bytes.Compare(found[a.start:a.end], found[b.start:b.end]) })
	for i, r := range refs {
		e := found[r.start:r.end]
		if !done && string(e) >= bound {
			break
		}
		m.add(e, found[r.end:r.payloadEnd])
		last := i == len(refs)-1
		if !last && (len(m.names) >= m.req.pageBytes || m.req.maxNames > 0 && m.count >= uint64(m.req.maxNames)) {
			if past := m.nameRange.boundAfter(string(e)); done || past < bound {
				return response{from: past}
			}
		}
	}
	if done {
		return response{finished: len(m.req.partitions)}
	}
	return response{from: bound}
}
