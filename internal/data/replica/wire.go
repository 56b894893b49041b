package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// errMalformed is wrapped by every decoding error of this package.
var errMalformed = errors.New("replica: malformed message")

// One request and one answer belong to each operation. Integers are unsigned varints, strings and
// objects have their length in front. Decoders refuse trailing bytes, so that no version of a
// message is taken for another one.
//
//	read      flags [request-id] target                   -> [did] digest or object
//	merge     target object                               -> durable
//	forward   name options body stand-in context write    -> result, see result.go
//	target    partition n for name
//
// reader reads the parts that several messages of this package have.
type reader struct{ wire.Reader }

func read(b []byte) reader { return reader{wire.Read(b, errMalformed)} }

// name reads the canonical name of a key. It refuses any other: nobody could list, move or repair
// such a record.
func (r *reader) name() (string, ring.Key) {
	name := r.Text()
	if r.Err() != nil {
		return "", ring.Key{}
	}
	key, err := ring.ParseName(name)
	if err != nil {
		r.Fail("%v", err)
	}
	return name, key
}

// maxInt bounds counts in messages: far above any real one, far below an overflow.
const maxInt = 1 << 31

func appendTarget(b []byte, t quorum.Target) []byte {
	b = binary.AppendUvarint(b, uint64(t.Partition))
	b = binary.AppendUvarint(b, uint64(t.N))
	b = wire.AppendBytes(b, t.For)
	return wire.AppendBytes(b, t.Name)
}

// target reads a target. The ring version comes from the frame's header.
func (r *reader) target(version uint64) quorum.Target {
	t := quorum.Target{Partition: uint16(r.Uint(1<<16 - 1)), N: int(r.Uint(maxInt)), Ring: version, For: r.Text()}
	t.Name, _ = r.name()
	return t
}

// The flags of a read.
const (
	digestOnly = 1
	askDid     = 2 // a request id follows
)

func encodeRead(q quorum.Read) []byte {
	var flags byte
	if q.Digest {
		flags = digestOnly
	}
	asks := asksDid(q)
	if asks {
		flags |= askDid
	}
	b := append(make([]byte, 0, len(q.For)+len(q.Name)+32), flags)
	if asks {
		b = append(b, q.Did[:]...)
	}
	return appendTarget(b, q.Target)
}

// asksDid reports whether a read asks for a write. The answer then says whether the replica knows
// that write.
func asksDid(q quorum.Read) bool { return q.Did != vclock.RequestID{} }

func decodeRead(b []byte, version uint64) (q quorum.Read, err error) {
	r := read(b)
	flags := r.Uint(digestOnly | askDid)
	q.Digest = flags&digestOnly != 0
	if flags&askDid != 0 {
		copy(q.Did[:], r.Take(len(q.Did)))
		// An id of zeros is none. Without the flag this would be the same request in another
		// spelling.
		if !asksDid(q) {
			r.Fail("bad request id")
		}
	}
	q.Target = r.target(version)
	return q, r.End()
}

func encodeMerge(m quorum.Merge) []byte {
	b := make([]byte, 0, len(m.For)+len(m.Name)+len(m.Encoded)+16)
	return append(appendTarget(b, m.Target), m.Encoded...)
}

func decodeMerge(b []byte, version uint64) (quorum.Merge, error) {
	r := read(b)
	m := quorum.Merge{Target: r.target(version), Encoded: r.Rest()}
	m.Object = cluster.ReadObject(&r.Reader, m.Encoded)
	return m, r.End()
}

func encodeWriteReply(a quorum.WriteReply) []byte { return wire.AppendBool(nil, a.Durable) }

func decodeWriteReply(b []byte) (quorum.WriteReply, error) {
	r := read(b)
	a := quorum.WriteReply{Durable: r.Bool()}
	return a, r.End()
}

// encodeReadReply encodes the copy, or only its digest. With did, a byte before it says whether the
// replica knows the write that the read asked for.
func encodeReadReply(a quorum.ReadReply, digest, did bool) []byte {
	size := 9
	if !digest {
		size = a.Object.Size()
	}
	b := make([]byte, 0, size+1)
	if did {
		b = wire.AppendBool(b, a.Did)
	}
	if digest {
		return binary.BigEndian.AppendUint64(wire.AppendBool(b, a.Missing), a.Digest)
	}
	return a.Object.Append(b)
}

func decodeReadReply(b []byte, digest, did bool) (a quorum.ReadReply, err error) {
	if !did {
		return decodeCopy(b, digest)
	}
	if len(b) == 0 || b[0] > 1 {
		return a, fmt.Errorf("%w: a response of %d bytes", errMalformed, len(b))
	}
	a, err = decodeCopy(b[1:], digest)
	a.Did = b[0] == 1
	return a, err
}

func decodeCopy(b []byte, digest bool) (quorum.ReadReply, error) {
	if digest {
		if len(b) != 9 || b[0] > 1 {
			return quorum.ReadReply{}, fmt.Errorf("%w: digest of %d bytes", errMalformed, len(b))
		}
		return quorum.ReadReply{Missing: b[0] == 1, Digest: binary.BigEndian.Uint64(b[1:])}, nil
	}
	r := read(b)
	o := cluster.ReadObject(&r.Reader, r.Rest())
	if r.Err() != nil {
		return quorum.ReadReply{}, r.Err()
	}
	return quorum.ReadReply{Object: o, Missing: o.Missing(), Digest: o.Digest()}, nil
}

// placeholder is the dot of a forwarded write, which has no dot yet. With it the write can be sent
// as an object with one sibling, and needs no codec of its own.
var placeholder = vclock.Dot{Actor: vclock.Actor{Run: 1, Epoch: 1}, Counter: 1}

// encodeForward encodes a put with all that its coordinator needs to know.
func encodeForward(p *quorum.PutRequest, standIn bool) []byte {
	write := vclock.Object{Clock: vclock.Clock{placeholder}, Siblings: []vclock.Sibling{{
		Dot: placeholder, RequestID: p.RequestID, Expiry: p.Expiry, Deleted: p.Deleted,
		ContentType: p.ContentType, Meta: p.Meta, Value: p.Value,
	}}}
	context := vclock.Object{Clock: p.Context}
	b := make([]byte, 0, write.Size()+context.Size()+len(p.Key.Bucket)+len(p.Key.Key)+len(p.Key.Type)+48)
	b = wire.AppendBytes(b, p.Key.Name())
	b = appendOptions(b, p.Options)
	b = wire.AppendBool(b, p.ReturnBody)
	b = wire.AppendBool(b, standIn)
	b = wire.AppendBytes(b, context.Append(nil))
	return write.Append(b)
}

// decodeForward returns the put, and whether the receiver may stand in for an owner.
func decodeForward(b []byte, budget time.Duration) (p quorum.PutRequest, standIn bool, err error) {
	r := read(b)
	_, key := r.name()
	p = quorum.PutRequest{Key: key, Options: r.options(), ReturnBody: r.Bool()}
	standIn = r.Bool()
	p.Timeout = budget
	context := cluster.ReadObject(&r.Reader, r.Bytes())
	write := cluster.ReadObject(&r.Reader, r.Rest())
	if r.Err() != nil {
		return p, false, r.Err()
	}
	if len(context.Siblings) != 0 || len(write.Siblings) != 1 ||
		!write.Clock.Equal(vclock.Clock{placeholder}) || write.Siblings[0].Time != 0 {
		return p, false, fmt.Errorf("%w: not a forwarded write", errMalformed)
	}
	s := write.Siblings[0]
	p.Context, p.RequestID, p.Deleted, p.Expiry = context.Clock, s.RequestID, s.Deleted, s.Expiry
	p.ContentType, p.Meta, p.Value = s.ContentType, s.Meta, s.Value
	return p, standIn, nil
}

func appendOptions(b []byte, o quorum.Options) []byte {
	b = binary.AppendUvarint(b, uint64(o.N))
	for _, l := range [...]quorum.Level{o.R, o.PR, o.W, o.PW, o.DW, o.NodeConfirms} {
		b = binary.AppendUvarint(b, uint64(l-quorum.LevelAll)) // the lowest level is 0
	}
	b = wire.AppendBool(b, o.NotFoundOK)
	b = wire.AppendBool(b, o.BasicQuorum)
	b = wire.AppendBool(b, o.RepairBefore)
	b = wire.AppendBool(b, o.Sloppy)
	return wire.AppendBool(b, o.Lossy)
}

func (r *reader) options() quorum.Options {
	level := func() quorum.Level { return quorum.Level(r.Uint(maxInt)) + quorum.LevelAll }
	return quorum.Options{
		N: int(r.Uint(maxInt)), R: level(), PR: level(), W: level(), PW: level(), DW: level(), NodeConfirms: level(),
		NotFoundOK: r.Bool(), BasicQuorum: r.Bool(), RepairBefore: r.Bool(), Sloppy: r.Bool(), Lossy: r.Bool(),
	}
}
