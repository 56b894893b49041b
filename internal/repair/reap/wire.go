package reap

import (
	"errors"
	"math"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
)

var errMalformed = errors.New("reap: malformed message")

// The steps that all members take. The names are on the wire.
const (
	stepRoll    = "roll"
	stepLook    = "look"
	stepDrain   = "drain"
	stepPromise = "promise"
	stepHints   = "hints" // only for members that have reported hints: see hinted.go
	stepNote    = "note"
	stepConfirm = "confirm"
)

// step is the question of cluster.KindReapStep, as JSON.
type step struct {
	Step       string   `json:"step"`
	Number     uint64   `json:"number,omitempty"`     // from the promise on
	Partitions []uint16 `json:"partitions,omitempty"` // of the note; one for stepHints
	Names      [][]byte `json:"names,omitempty"`      // of stepHints
	ByKey      bool     `json:"by_key,omitempty"`     // the leader checks hints key by key, so they are no objection
}

// word is a member's answer to a step, of a moment after it has taken the step.
type word struct {
	Run       uint64 `json:"run"` // of its process
	Owners    owners `json:"owners"`
	Objection string `json:"objection,omitempty"`
	Passed    uint64 `json:"passed"`   // see Copies.Elsewhere
	Promised  uint64 `json:"promised"` // the number in its store
	Now       int64  `json:"now"`
	Cutoff    int64  `json:"cutoff"`
	Hints     int64  `json:"hints,omitempty"`  // how many it has
	Hinted    []int  `json:"hinted,omitempty"` // the names of stepHints that it has hints for, as indices
}

// owners is equal on nodes that agree who owns what.
type owners struct {
	Ring  uint64 `json:"ring"`
	NVals uint64 `json:"n_vals"`
}

func ownersOf(v *cluster.View) owners { return owners{v.Ring.Version(), v.Placement} }

// page is the question of the kinds that are about records:
//
//	page = ring n_vals partition since count (name digest)*
//
//	kind             since                             answer
//	KindReapVouch    the round's cutoff                one byte for each record: it may go
//	KindReapDrop     the round's number                empty
//	KindReapWitness  the number of the asking store    witness sure (clock)*; clocks only from a witness
type page struct {
	owners    owners
	partition uint16
	since     uint64
	records   []record
}

func (p page) encode() []byte {
	b := wire.AppendUint(wire.AppendUint(nil, p.owners.Ring), p.owners.NVals)
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, p.partition), p.since), len(p.records))
	for _, rec := range p.records {
		b = wire.AppendUint(wire.AppendBytes(b, rec.name), rec.digest)
	}
	return b
}

func decodePage(b []byte) (page, error) {
	r := wire.Read(b, errMalformed)
	p := page{
		owners:    owners{r.Uint(math.MaxUint64), r.Uint(math.MaxUint64)},
		partition: uint16(r.Uint(math.MaxUint16)), since: r.Uint(math.MaxInt64),
	}
	for range r.Uint(pageRecords) {
		rec := record{name: r.Text(), digest: r.Uint(math.MaxUint64)}
		if rec.digest == 0 {
			r.Fail("a record has the digest 0, which is not allowed because it would match a corrupt record")
		}
		p.records = append(p.records, rec)
	}
	return p, r.End()
}
