package scan

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/quorum"
	"cartwheel/vclock"
)

// Row is a key with the merge of all its replicas and hints that were read.
type Row struct {
	Key string
	// Object lacks its values unless HasValues is set. It is then missing altogether if the replicas were known to be equal.
	Object    vclock.Object
	HasValues bool // false for a large object, which must be read by itself so that its memory is accounted for

	time     time.Time // all replicas were read after this time
	agreeing int       // the owners that have exactly this version, or 0 if any owner that was read differs
	owners   int       // the owners in the scope of the read
	isLocal  bool      // the scope is one zone
	isInGap  bool
	reaping  reapMark
}

// A reapMark tells whether tombstones of a partition may have been reaped since it was read.
type reapMark struct {
	partition uint16
	epoch     uint64
	current   func(partition uint16) uint64 // nil in a row that no read has returned
}

func (m reapMark) hasAdvanced() bool { return m.current != nil && m.current(m.partition) != m.epoch }

// Unconfirmed returns the row in a form that can replace no read.
func (r Row) Unconfirmed() Row {
	r.agreeing = 0
	r.isInGap = false
	return r
}

// CanReplaceRead reports whether the row is as good as a read with the given quorums at the time now, and
// whether its replicas need no read repair.
func (r *Row) CanReplaceRead(now time.Time, levels ...quorum.Level) bool {
	if !r.HasValues || r.isInGap { // A read in a gap would probably fail.
		return r.HasValues
	}

	// A client may have renewed the value since it was read.
	hasExpiredSince := func(s vclock.Sibling) bool { return s.Expiry > r.time.UnixMilli() && s.Expiry <= now.UnixMilli() }
	if r.agreeing == 0 || slices.ContainsFunc(r.Object.Siblings, hasExpiredSince) {
		return false
	}

	needsMoreOwners := func(l quorum.Level) bool {
		if l == quorum.LevelQuorum || l == quorum.LevelLocalQuorum && r.isLocal {
			return r.agreeing <= r.owners/2
		}
		return l < 0 || int(l) > r.agreeing
	}
	return r.agreeing == r.owners || !slices.ContainsFunc(levels, needsMoreOwners)
}

// LoadIfUnconfirmed loads the object of a row that has only its key, unless a quorum read that has reached
// the given number of owners must have included one of the equal replicas. Call it before AddTo.
func (r *Row) LoadIfUnconfirmed(ctx context.Context, ownersRead int, lister Lister, q Query) (err error) {
	hasOnlyKey := r.agreeing > 0 && r.Object.Missing()
	if hasOnlyKey && r.agreeing+ownersRead <= r.owners {
		r.Object, err = lister.Load(ctx, q, r.Key)
		r.HasValues = true
	}
	return err
}

// AddTo merges the row of a read of q into the result of a quorum read, which does not see hints and
// may have used fewer owners. It reports whether that result has lacked a write.
func (r *Row) AddTo(ctx context.Context, read vclock.Object, lister Lister, q Query) (merged vclock.Object, wasMissed bool, err error) {
	if !r.HasWriteBeyond(read) {
		return read, false, nil
	}

	// After a reaping, the row may have a deleted value that the later read does not replace.
	whole := r.Object
	if !r.HasValues || r.reaping.hasAdvanced() {
		whole, err = lister.Load(ctx, q, r.Key)
	}
	merged, _ = vclock.MergeOrLater(read, whole)
	return merged, true, err
}

// HasWriteBeyond reports whether the row has a write that the result of a quorum read lacks.
func (r *Row) HasWriteBeyond(read vclock.Object) bool {
	if r.Object.Missing() {
		return false
	}

	if !r.HasValues {
		read = stripValues(read)
	}
	merged, _ := vclock.MergeOrLater(read, r.Object)
	return merged.Digest() != read.Digest()
}

var errPageFull = errors.New("the page is full")

// ReadPage returns the first rows of q, which must have a limit. The page also ends with the row
// that reaches maxBytes. isLast says that the range has no further rows.
func ReadPage(ctx context.Context, lister Lister, q Query, maxBytes int) (page []Row, isLast bool, err error) {
	err = lister.Rows(ctx, q, func(rows []Row) error {
		for _, row := range rows {
			row.Key = strings.Clone(row.Key) // A name pins the member's whole page.
			page = append(page, row)

			if maxBytes -= len(row.Key) + row.Object.Size(); maxBytes <= 0 {
				return errPageFull
			}
		}
		return nil
	})

	if errors.Is(err, errPageFull) {
		return page, false, nil
	}
	return page, len(page) < q.Limit, err
}

// Rows implements [Lister].
func (c *Coordinator) Rows(ctx context.Context, q Query, visit func([]Row) error) error {
	return c.asList(ctx, func(ctx context.Context) error {
		return c.read(ctx, selection{Query: q, mode: liveObjects}, func(r *run) error {
			return r.mergeAll(&rowSink{run: r, visit: visit})
		})
	})
}

// rowSink passes the live objects of a merge to a visitor.
type rowSink struct {
	run   *run
	visit func([]Row) error
	batch []Row
}

func (s *rowSink) add(key string, copies []replicaCopy) (isAdded bool, err error) {
	row, err := mergeCopies(key, copies)
	if err != nil {
		return false, err
	}

	r := s.run
	if !row.Object.Missing() && !r.isLive(row.Object) {
		return false, nil
	}

	p := r.partitionOf(key)
	row.time = r.now
	row.isLocal = r.Zone != ""
	row.owners = r.readSets[p][0].owners
	row.agreeing = r.countAgreeing(p, copies)
	_, row.isInGap = r.Gaps[p]
	row.reaping = reapMark{p, r.reapEpochs[p], r.coordinator.cfg.ReapEpoch}

	s.batch = append(s.batch, row)
	return true, nil
}

func (s *rowSink) flush() (dropped int, err error) {
	err = s.visit(s.batch)
	clear(s.batch)
	s.batch = s.batch[:0]
	return 0, err
}

// countAgreeing returns the number of owners that have a key's version, or 0 if any copy differs or is absent.
func (r *run) countAgreeing(p uint16, copies []replicaCopy) int {
	differs := func(c replicaCopy) bool { return c.payload != copies[0].payload && !isSameVersion(c, copies[0]) }
	if slices.ContainsFunc(copies[1:], differs) || !r.isOnAllOwners(p, copies) {
		return 0
	}

	if set := r.readSets[p][0]; set.isEqual {
		return len(set.compared)
	}
	return len(r.assigned[p])
}

// isSameVersion compares two copies that mergeCopies has accepted. Equal versions can differ in the request ids that they remember.
func isSameVersion(a, b replicaCopy) bool {
	first, _, _ := a.decode()
	second, _, _ := b.decode()
	return first.Digest() == second.Digest()
}

// mergeCopies merges the objects or versions that the members have sent for a name.
func mergeCopies(name string, copies []replicaCopy) (Row, error) {
	row := Row{Key: name, HasValues: true}

	for i, c := range copies {
		if i > 0 && c.payload == copies[0].payload { // Most replicas are equal.
			continue
		}

		o, hasValues, err := c.decode()
		if err != nil {
			return Row{}, fmt.Errorf("merge the replicas of %.64q: %w", name, err)
		}

		row.HasValues = row.HasValues && hasValues
		switch {
		case i == 0:
			row.Object = o
		case row.HasValues:
			row.Object, _ = vclock.MergeOrLater(row.Object, o)
		default:
			row.Object, _ = vclock.MergeOrLater(stripValues(row.Object), stripValues(o))
		}
	}
	return row, nil
}

// withoutValues starts the payload of a large object, in the modes with objects. It is followed by
// the object's versions in mode allObjects. No encoded object starts with this byte.
const withoutValues = 0

// decode returns the object in a payload, which may be missing.
func (c replicaCopy) decode() (o vclock.Object, hasValues bool, err error) {
	encoded := c.payload
	hasValues = c.mode.hasValues()
	if encoded != "" && encoded[0] == withoutValues {
		encoded = encoded[1:]
		hasValues = false
	}

	if encoded == "" && !c.mode.hasDeleted() {
		return vclock.Object{}, false, nil
	}
	o, err = vclock.DecodeObject([]byte(encoded))
	return o, hasValues, err
}

// appendVersions appends an object without its values. That is enough to merge the replicas of a
// key, and to decide whether a read would return a value.
func appendVersions(dst []byte, o vclock.Object) []byte { return stripValues(o).Append(dst) }

// stripValues returns o without its values. Merge such an object only with another one, because a
// sibling with its value and the same sibling without it would count as two.
func stripValues(o vclock.Object) vclock.Object {
	stripped := o
	stripped.Siblings = make([]vclock.Sibling, len(o.Siblings))
	for i, s := range o.Siblings {
		s.ContentType, s.Meta, s.Value = "", nil, nil
		stripped.Siblings[i] = s
	}
	return stripped
}
