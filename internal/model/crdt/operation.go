package crdt

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// Operation is a client's change to a value, in a normal form: its removals run first, and then its writes. Both
// lists are sorted by path and have each path once. An Operation is immutable.
type Operation struct {
	typ      Type
	source   []byte // see Source
	removals []removal
	writes   []write
	checksum uint32

	hasEmptyContext bool
}

// removal removes the item at a path, as far as the context of the operation covers it.
type removal struct {
	path      path
	mustExist bool // without a context, the operation fails if there is no such item
}

// write creates or changes the item at a path. The kind of the path determines which fields apply.
type write struct {
	path path
	// retracted marks an element that the operation adds and then removes. Without a context the removal wins. A context
	// never covers the add, so the element then stays.
	retracted bool
	enable    bool     // for a flag
	amount    int64    // for a counter
	text      string   // for a register
	hashes    []uint64 // for a sketch: the elements to add
	sketches  [][]byte // for a sketch: encoded sketches to merge
}

// newOperation sorts the removals and writes, and returns them as an operation.
func newOperation(t Type, source []byte, removals []removal, writes []write) *Operation {
	// A flag that is both removed and disabled has two removals. The stricter one is kept.
	sortBy(removals, func(a, b *removal) int {
		return cmp.Or(bytes.Compare(a.path, b.path), compareBools(b.mustExist, a.mustExist))
	})
	removals = slices.CompactFunc(removals, func(a, b removal) bool { return bytes.Equal(a.path, b.path) })
	sortBy(writes, func(a, b *write) int { return bytes.Compare(a.path, b.path) })
	o := &Operation{typ: t, source: source, removals: removals, writes: writes}
	o.checksum = o.computeChecksum()
	return o
}

// Increment returns the operation that adds amount to a counter.
func Increment(amount int64) *Operation {
	return newOperation(Counter, strconv.AppendInt(nil, amount, 10), nil, []write{{amount: amount}})
}

// Delete returns the operation that removes a whole value of type t.
func Delete(t Type) *Operation { return newOperation(t, nil, []removal{{}}, nil) }

// Type returns the data type to which the operation applies.
func (o *Operation) Type() Type { return o.typ }

// Source returns the JSON from which [ParseOperation] builds the same operation. It is empty for a [Delete].
func (o *Operation) Source() []byte { return o.source }

// HasEmptyContext reports whether the JSON of the operation has a member "context" that is null or empty.
func (o *Operation) HasEmptyContext() bool { return o.hasEmptyContext }

// IsDelete reports whether the operation removes the whole value.
func (o *Operation) IsDelete() bool { return len(o.writes) == 0 }

// computeChecksum returns the checksum by which a retry is distinguished from another operation with the same request
// id. It is stored in ledgers, so it must not change. The context is left out, because a retry may have read a newer one.
func (o *Operation) computeChecksum() uint32 {
	b := binary.AppendUvarint(append(make([]byte, 0, 64), byte(o.typ)), uint64(len(o.removals)))
	for _, r := range o.removals {
		b = wire.AppendBytes(b, r.path)
	}
	for i := range o.writes {
		w := &o.writes[i]
		b = wire.AppendBool(wire.AppendBool(wire.AppendBytes(b, w.path), w.retracted), w.enable)
		b = wire.AppendBytes(binary.AppendVarint(b, w.amount), w.text)
		for _, hash := range w.hashes {
			b = binary.BigEndian.AppendUint64(b, hash)
		}
		for _, sketch := range w.sketches {
			b = wire.AppendBytes(b, sketch)
		}
	}
	return uint32(xxhash.Sum64(b))
}

// Update is one request to apply an operation to a key.
type Update struct {
	*Operation
	// Context is the object's clock as the client has read it, if HasContext is set. The removals then affect only what
	// the client has seen. Without HasContext, it holds the dots of the client's session, which the read before the
	// removals must find (see RequiresRead).
	Context    vclock.Clock
	HasContext bool
	// HasReadContext is set instead of HasContext if Context is what the receiving node has read for the client. A late copy
	// of the update then spares the operations that have followed it.
	HasReadContext bool
	Precision      int // the highest precision that a sketch may have, or 0 for DefaultPrecision

	RequestID vclock.RequestID // zero if the request is never retried
	Retry     bool             // the request is known to be a retry
	Expiry    int64            // the new expiry time of the value in Unix milliseconds, Never, or 0 to keep it; a delete ignores it

	Survey Survey // set by the coordinator after a [SurveyFirstError]
}

// RequiresRead reports whether the update has a removal without a context. Such an update removes what the replica
// has, so the replica must first catch up with the other replicas.
func (u *Update) RequiresRead() bool { return len(u.removals) > 0 && !u.HasContext }

// isLimitedByContext reports whether the update has removals that affect only what Context covers.
func (u *Update) isLimitedByContext() bool {
	return len(u.removals) > 0 && (u.HasContext || u.HasReadContext)
}

// Size estimates the memory of the update in bytes.
func (u *Update) Size() int64 {
	return int64(2*len(u.source) + 32*(len(u.removals)+len(u.Context)) + 112*len(u.writes))
}
