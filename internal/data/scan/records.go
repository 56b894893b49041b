package scan

import (
	"context"
	"errors"
	"net/url"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// RecordQuery selects the next records of one partition, including the deleted ones.
type RecordQuery struct {
	Partition    uint16
	Type, Bucket string // a Bucket of "" selects all buckets of all types
	After        string // only the records with greater names are read
	Limit        int
	// NVals, if set, replaces View.Levels as the n_vals whose owners must be read for all buckets.
	NVals []int
	Gaps  coverage.Gaps // as in Query
	// IsWanted, if set, is called before the owners are read. If it returns false, the page is empty.
	IsWanted func(PartitionState) bool
}

// PartitionState is what the members have reported about a partition.
type PartitionState struct {
	NVals []int
	// Hashes has the owners' common root hash for each of NVals. It is nil if any owners differ, or if there are hints.
	Hashes   []uint64
	DataLoss string // describes data loss that a member knows of, or is ""
}

// Record is an object with its encoded name (see ring.Key.Name).
type Record struct {
	Name   string
	Object vclock.Object
}

// Records returns about one megabyte of records, merged from the owners and hints. next is the
// RecordQuery.After of the following page, or "" at the end. The errors are those of a [Lister].
func (c *Coordinator) Records(ctx context.Context, q RecordQuery) (page []Record, next string, err error) {
	s := selection{mode: records, partition: &q.Partition, levels: q.NVals}
	s.Query = Query{Type: q.Type, Bucket: q.Bucket, Limit: q.Limit, Gaps: q.Gaps}
	if q.After != "" {
		s.Start = q.After + "\x00"
	}
	return c.readRecords(ctx, s, q.IsWanted)
}

// Load implements [Lister].
func (c *Coordinator) Load(ctx context.Context, q Query, key string) (vclock.Object, error) {
	v := c.cfg.View()
	if v == nil {
		return vclock.Object{}, ErrNoRing
	}

	name := ring.Key{Type: q.Type, Bucket: q.Bucket, Key: key}.Name()
	s := selection{mode: records, partition: new(v.Ring.Partition(name))}
	s.Query = Query{Type: q.Type, Bucket: q.Bucket, Prefix: key, Limit: 1, N: q.N, Zone: q.Zone, Gaps: q.Gaps}

	page, _, err := c.readRecords(ctx, s, nil)
	if err != nil || len(page) == 0 || page[0].Name != name {
		return vclock.Object{}, err
	}
	return page[0].Object, nil
}

// readRecords reads one page from each source, and returns the names that all of them have reached.
func (c *Coordinator) readRecords(ctx context.Context, s selection, isWanted func(PartitionState) bool) (page []Record, next string, err error) {
	var sink recordSink

	err = c.whileOpen(ctx, func(ctx context.Context) error {
		return c.read(ctx, s, func(r *run) error {
			if _, err := r.checkGaps([]uint16{*s.partition}); err != nil {
				return err
			}
			if isWanted != nil && !isWanted(r.partitionState(*s.partition)) {
				return nil
			}

			err := r.mergeAll(&sink)
			mustPlanAgain := errors.Is(err, errPlanAgain)
			isShort := errors.Is(err, errEndOfPage) || mustPlanAgain && len(sink.page) > 0
			if isShort || err == nil && r.remaining == 0 {
				next = sink.page[len(sink.page)-1].Name
				return nil
			}
			return err
		})
	})
	return sink.page, next, err
}

func (r *run) partitionState(p uint16) PartitionState {
	state := PartitionState{NVals: r.nVals}
	for _, member := range r.states {
		if state.DataLoss == "" {
			state.DataLoss = member.DataLoss
		}
	}

	for _, set := range r.readSets[p] {
		if !set.isEqual || set.hash == HashUnknown || r.hints.end != "" {
			state.Hashes = nil
			break
		}
		state.Hashes = append(state.Hashes, uint64(set.hash))
	}
	return state
}

// recordSink collects all records of a merge.
type recordSink struct{ page []Record }

func (s *recordSink) add(name string, copies []replicaCopy) (isAdded bool, err error) {
	row, err := mergeCopies(name, copies)
	if err != nil {
		return false, err
	}

	s.page = append(s.page, Record{name, row.Object})
	return true, nil
}

func (s *recordSink) flush() (dropped int, err error) { return 0, nil }

// Owners returns the owners of a partition that can be read by name under the view v. name is the
// name of a key in the bucket, or "" for any bucket. With countsHints, an owner for which a member
// stores hints does not count towards the cover.
func (c *Coordinator) Owners(ctx context.Context, v *cluster.View, partition uint16, name string, nVal int, countsHints bool) coverage.Cover {
	states := c.cfg.Survey(ctx, v, Question{NVals: []int{nVal}, Partition: &partition})

	var hinted []string
	if countsHints {
		hinted = hintedOwners(states, partition)
	}
	cover := fullCover(v, "", name, partition, nVal)
	return chooseReadSet(v.Ring.Members(), cover, states, nVal, partition, hintState{unreadFor: hinted}).Cover
}

// PathOf returns the path of the key with this encoded name, for messages.
func PathOf(name string) string {
	key, err := ring.ParseName(name)
	if err != nil {
		return "a record whose key cannot be read"
	}

	path := "/buckets/" + url.PathEscape(key.Bucket) + "/keys/" + url.PathEscape(key.Key)
	if key.Type != ring.DefaultType {
		path = "/types/" + url.PathEscape(key.Type) + path
	}
	return path
}
