package antientropy

import (
	"encoding/binary"
	"errors"
	"math"

	"cartwheel/internal/base/wire"
)

// errMalformed is wrapped by every decoding error of this package.
var errMalformed = errors.New("antientropy: malformed message")

// reader reads the parts that several messages of this package have.
type reader struct{ wire.Reader }

// read returns a reader of a message, or of saved trees.
func read(b []byte) *reader { return &reader{wire.Read(b, errMalformed)} }

func (r *reader) partition() uint16 { return uint16(r.Uint(math.MaxUint16)) }

// maxLevel bounds an n_val on the wire.
const maxLevel = 1 << 15

func (r *reader) pair() pair { return pair{r.partition(), int(r.Uint(maxLevel))} }

// hashes reads the 32 hashes of a group: of all branches, or of the leaves of one branch. After an
// error they are 0.
func (r *reader) hashes() (h [fanout]uint64) {
	b := r.Take(fanout * 8)
	for i := range h {
		if b != nil {
			h[i] = binary.BigEndian.Uint64(b[i*8:])
		}
	}
	return h
}

func appendPair(b []byte, q pair) []byte {
	return wire.AppendUint(wire.AppendUint(b, q.partition), q.n)
}

func appendHashes(b []byte, h [fanout]uint64) []byte {
	for _, v := range h {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}
