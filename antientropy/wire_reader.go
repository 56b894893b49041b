package antientropy

import (
	"encoding/binary"
	"errors"
	"math"

	"cartwheel/internal/base/wire"
)

// errMalformed is wrapped by every decoding error of this package.
var errMalformed = errors.New("antientropy: malformed message")

// reader decodes the messages of this package, and saved trees. Its errors wrap errMalformed.
type reader struct{ wire.Reader }

func newReader(b []byte) *reader { return &reader{wire.Read(b, errMalformed)} }

func (r *reader) readPartition() uint16 { return uint16(r.Uint(math.MaxUint16)) }

// maxNVal is the highest n_val that the decoder accepts.
const maxNVal = 1 << 15

func (r *reader) readTreeID() treeID { return treeID{r.readPartition(), int(r.Uint(maxNVal))} }

// readHashGroup reads a group of 32 hashes, which are either the branches of a tree or the leaves
// of a branch. It returns zeros after an error.
func (r *reader) readHashGroup() (h [fanout]uint64) {
	b := r.Take(fanout * 8)
	for i := range h {
		if b != nil {
			h[i] = binary.BigEndian.Uint64(b[i*8:])
		}
	}
	return h
}

func (r *reader) readLeafSet() (leaves leafSet) {
	for i := range leaves {
		leaves[i] = r.Uint32()
	}
	return leaves
}

// appendLeafSet appends 128 bytes, with one bit per leaf.
func appendLeafSet(b []byte, leaves *leafSet) []byte {
	for _, set := range leaves {
		b = binary.BigEndian.AppendUint32(b, set)
	}
	return b
}

func appendTreeID(b []byte, id treeID) []byte {
	return wire.AppendUint(wire.AppendUint(b, id.partition), id.n)
}

func appendHashGroup(b []byte, h [fanout]uint64) []byte {
	for _, v := range h {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}
