package reap

import (
	"errors"
	"math"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
)

var errMalformed = errors.New("reap: malformed message")

// These are the steps that all members take. The values are part of the protocol, and the package
// comment explains them.
const (
	stepRoll    = "roll"
	stepLook    = "look"
	stepDrain   = "drain"
	stepPromise = "promise"
	stepHints   = "hints" // only for members that have reported hints: see hints.go
	stepNote    = "note"
	stepConfirm = "confirm"
)

// stepRequest is the JSON request of cluster.KindReapStep.
type stepRequest struct {
	Step       string   `json:"step"`
	Epoch      uint64   `json:"number,omitempty"`     // for stepPromise and stepNote
	Partitions []uint16 `json:"partitions,omitempty"` // for stepNote; exactly one for stepHints
	Buckets    []uint16 `json:"buckets,omitempty"`    // for stepNote; see bucketSlot
	Names      [][]byte `json:"names,omitempty"`      // for stepHints
	ByKey      bool     `json:"by_key,omitempty"`     // the leader checks hints by key, so they are not an objection
}

// A vote is a member's response to a step. It describes the member's state after the step.
type vote struct {
	Run        uint64        `json:"run"` // the run ID, which changes on restart
	Owners     ownersVersion `json:"owners"`
	Objection  string        `json:"objection,omitempty"`
	HandedOff  uint64        `json:"passed"`   // see LocalState.CheckMisplaced
	StoreEpoch uint64        `json:"promised"` // the epoch in the member's store
	Now        int64         `json:"now"`
	Cutoff     int64         `json:"cutoff"`
	Hints      int64         `json:"hints,omitempty"`  // the number of hints that the member stores
	Hinted     []int         `json:"hinted,omitempty"` // for stepHints, the indices of the names that have hints
}

// ownersVersion is equal on nodes that agree on the owners of all keys.
type ownersVersion struct {
	Ring  uint64 `json:"ring"`
	NVals uint64 `json:"n_vals"`
}

// ownersVersionOf returns the ring version and the hash of the n_vals in v, which together
// determine the owners of every key.
func ownersVersionOf(v *cluster.View) ownersVersion {
	return ownersVersion{v.Ring.Version(), v.Placement}
}

// pageRequest is the request of the kinds that name records:
//
//	request = ring n_vals partition since count (name digest)*
//
//	kind             since                     response
//	KindReapVerify   the round's cutoff        one byte per record: whether it may be reaped (see verifyRefused)
//	KindReapDrop     the round's epoch         empty
//	KindReapFree     0                         empty
//	KindReapClocks   the stale store's epoch   isWitness inSync (clock)*, with clocks only from a witness
type pageRequest struct {
	owners    ownersVersion
	partition uint16
	since     uint64
	records   []record
}

func (p pageRequest) encode() []byte {
	b := wire.AppendUint(wire.AppendUint(nil, p.owners.Ring), p.owners.NVals)
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, p.partition), p.since), len(p.records))
	for _, rec := range p.records {
		b = wire.AppendUint(wire.AppendBytes(b, rec.name), rec.digest)
	}
	return b
}

func decodePageRequest(b []byte) (pageRequest, error) {
	r := wire.Read(b, errMalformed)
	p := pageRequest{
		owners:    ownersVersion{r.Uint(math.MaxUint64), r.Uint(math.MaxUint64)},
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

// expiredRequest is the JSON request of cluster.KindFreeExpired.
type expiredRequest struct {
	Prefix []byte        `json:"prefix"` // the start of the names, which includes the type and the bucket
	Before int64         `json:"before"` // the cutoff of the drop
	Now    int64         `json:"now"`    // decides which values have expired
	From   storePosition `json:"from,omitzero"`
}

// storePosition is the first record of a page. The zero value is the start of the store.
type storePosition struct {
	Hint      string `json:"hint,omitempty"`
	Partition uint16 `json:"partition"`
	Name      []byte `json:"name"`
}

// expiredResponse is the JSON response to cluster.KindFreeExpired.
type expiredResponse struct {
	Busy      bool           `json:"busy,omitempty"`      // the request must be repeated later
	Cost      int            `json:"cost,omitempty"`      // in the throttle's unit
	Registers [][]byte       `json:"registers,omitempty"` // the names of the expired linearizable keys
	Next      *storePosition `json:"next,omitempty"`      // nil after the last page
}
