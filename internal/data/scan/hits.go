package scan

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/index/terms"
	"cartwheel/vclock"
)

// IndexTarget names an index as the coordinator's properties define it.
type IndexTarget struct {
	Type   []byte `json:"type"`
	Bucket []byte `json:"bucket"`
	Field  []byte `json:"field"`
	ID     uint64 `json:"id"`
	NVal   int    `json:"n_val"`
}

// Terms selects the hits of an index. Only package index interprets its fields.
type Terms struct {
	Field            string
	Index            uint64
	Visibility       uint8
	Low, High, Regex string
	WithObjects      bool
}

// Hit is a key with one of its terms.
type Hit struct {
	Term, Key string
	// Position orders the hits of a query. It is the encoded term, followed by the key.
	Position string
	// Object is set if the query asks for objects. It is the merge of the replicas that were read, and must not be modified.
	Object vclock.Object
}

// HitQuery selects hits. Its Start is a position, and it has no Prefix.
type HitQuery struct {
	Query
	Terms
	// Check is called with the members' states before any owner is read. An error stops the read.
	Check func(v *cluster.View, states []MemberState) error
	// FindTerm decides a hit on which the owners disagree. It returns the term if the merge o of their objects has that hit.
	FindTerm func(hit Hit, o vclock.Object) (term string, isHit bool)
	// Accepts has the last word on the term of each hit. An error stops the read.
	Accepts func(term string) (bool, error)
	// OnDone, if set, receives the members that a successful read has relied on, as indices in the view of the last Check.
	OnDone func(members []int)
}

// Hits calls visit on the caller's goroutine with batches of hits, in the order of their positions. A
// batch is valid only during the call. The errors are those of a [Lister], of the functions in q and of visit, and ErrIndexBuilding.
//
// Hints have no index entries. An owner for which hints are stored therefore does not count.
func (c *Coordinator) Hits(ctx context.Context, q HitQuery, visit func([]Hit) error) error {
	s := selection{Query: q.Query, mode: indexHits, terms: q.Terms}

	return c.whileOpen(ctx, func(ctx context.Context) error {
		return c.read(ctx, s, func(r *run) error {
			if err := q.Check(r.view, r.states); err != nil {
				return err
			}
			if r.waitsForBuild() {
				return ErrIndexBuilding
			}

			err := r.mergeAll(&hitSink{run: r, query: &q, visit: visit})
			if err == nil && q.OnDone != nil {
				q.OnDone(r.assignedMembers())
			}
			return err
		})
	})
}

// assignedMembers returns the members that are being read for any partition. Those that have failed are not among them.
func (r *run) assignedMembers() (members []int) {
	for _, owners := range r.assigned {
		for _, m := range owners {
			if !slices.Contains(members, m) {
				members = append(members, m)
			}
		}
	}
	return members
}

// ErrIndexBuilding means that a query would be complete if the members had built its index. A partial query fails with it too.
var ErrIndexBuilding = errors.New("the index is being built")

// waitsForBuild reports whether unfinished builds are the only cause of the run's gaps.
func (r *run) waitsForBuild() bool {
	hasGaps := func(states []MemberState) bool {
		return slices.ContainsFunc(r.open, func(p uint16) bool {
			cover := fullCover(r.view, r.Zone, r.bucketName, p, r.N)
			_, hasGap := r.findGap(p, chooseReadSet(r.view.Ring.Members(), cover, states, r.N, p, r.hints.stateOf(p)), r.N)
			return hasGap
		})
	}

	built := slices.Clone(r.states)
	isAnyBuilding := false
	for m := range built {
		isAnyBuilding = isAnyBuilding || built[m].Index != nil && !built[m].Index.IsReady
		built[m].Index = nil
	}
	return isAnyBuilding && hasGaps(r.states) && !hasGaps(built)
}

// hitSink passes the hits of a merge to a visitor. A hit stands if all owners that are read report it
// with the same digest. Otherwise their objects decide.
type hitSink struct {
	run   *run
	query *HitQuery
	visit func([]Hit) error

	batch    []Hit
	disputed []int // indices in batch, ascending
}

func (s *hitSink) add(position string, copies []replicaCopy) (isAdded bool, err error) {
	_, key, isValid := terms.Split(position)
	if !isValid {
		return false, fmt.Errorf("%w: the position %.80q", ErrMalformed, position)
	}

	first, err := decodeReportedHit(copies[0].payload)
	if err != nil {
		return false, err
	}

	differs := func(c replicaCopy) bool {
		if c.payload == copies[0].payload {
			return false
		}
		other, err := decodeReportedHit(c.payload)
		return err != nil || other.Digest != first.Digest
	}
	isDisputed := slices.ContainsFunc(copies[1:], differs) || !s.run.isOnAllOwners(s.run.partitionOf(position), copies)

	switch {
	case isDisputed:
		s.disputed = append(s.disputed, len(s.batch))
	case first.IsHidden:
		return false, nil
	}
	s.batch = append(s.batch, Hit{Term: first.Term, Key: key, Position: position, Object: first.Object})
	return true, nil
}

// flush decides the disputed hits in groups whose objects fit into memory, and visits each group.
func (s *hitSink) flush() (dropped int, err error) {
	defer func() {
		clear(s.batch)
		s.batch = s.batch[:0]
	}()

	for next := 0; next < len(s.batch); {
		merged, err := s.run.fetchObjects(s.disputedKeys())
		if err != nil {
			s.run.advanceTo(s.run.open, s.batch[next].Position) // A further run may start here.
			return dropped + len(s.batch) - next, err
		}

		hits := s.batch[next:next] // The accepted hits overwrite the candidates.
		for ; next < len(s.batch); next++ {
			hit, isHit := s.batch[next], true

			if len(s.disputed) > 0 && s.disputed[0] == next {
				o, isFetched := merged[hit.Key]
				if !isFetched {
					break
				}

				s.disputed = s.disputed[1:]
				hit.Term, isHit = s.query.FindTerm(hit, o)
				if s.run.terms.WithObjects {
					hit.Object = o
				}
			}

			if isHit {
				if isHit, err = s.query.Accepts(hit.Term); err != nil {
					return 0, err
				}
			}

			if isHit {
				hits = append(hits, hit)
			} else {
				dropped++
			}
		}

		if len(hits) > 0 {
			if err := s.visit(hits); err != nil {
				return 0, err
			}
		}
	}
	return dropped, nil
}

// disputedKeys returns the distinct keys of the first disputed hits.
func (s *hitSink) disputedKeys() (keys []string) {
	for _, i := range s.disputed {
		if key := s.batch[i].Key; len(keys) < maxFetchKeys && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// ReportedHit is a term that one member has found in its replica of a key.
type ReportedHit struct {
	Term     string
	Digest   uint64
	IsHidden bool          // only a sibling that loses under last-write-wins has the term
	Object   vclock.Object // missing unless the request wants it
}

func (h ReportedHit) append(b []byte) []byte {
	b = wire.AppendBytes(b, h.Term)
	b = binary.BigEndian.AppendUint64(b, h.Digest)
	b = wire.AppendBool(b, h.IsHidden)
	return cluster.AppendOptionalObject(b, h.Object)
}

func readReportedHit(r *wire.Reader) ReportedHit {
	return ReportedHit{r.Text(), r.Uint64(), r.Bool(), cluster.ReadOptionalObject(r)}
}

func decodeReportedHit(payload string) (ReportedHit, error) {
	r := wire.Read([]byte(payload), ErrMalformed)
	hit := readReportedHit(&r)
	return hit, r.End()
}
