package antientropy

import (
	"encoding/binary"
	"math"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// pageBytes bounds an answer with keys or objects; one larger object goes alone.
const pageBytes = 256 << 10

// Requests begin with the ring version, answers with an outcome. Integers are unsigned varints,
// hashes 8 bytes, strings have their length in front.
//
//	roots     levels [pair hash]        -> [state (differs: hash count)]
//	branches  [pair]                    -> [state (else: 32 hashes)]
//	leaves    [pair branches]           -> [state (else: 32 hashes per branch)]
//	keys      pair objects leaves after -> done upto [name digest | name object]
//	fetch     pair [name]               -> [state object]
//	rescan    [partition]               -> nothing
//	dirty     [member partition]        -> nothing
//	end                                 -> nothing
//
// The answer to fetch covers as many of the names as fit, from the first one on.

// An outcome says whether a request was answered.
//
// What the asking side does:
//
//	answered   goes on
//	busy       during a repair: leaves this partition for later; before: ends the exchange
//	refused    ends the exchange
//	claimed    leaves this partition for later
type outcome byte

const (
	answered outcome = iota
	busy             // too many exchanges are served: try again later
	refused          // another ring version, no owner, or the like; the reason follows as text
	claimed          // the partition is being repaired with another member: try again later
)

// A state is the answer for one pair or object.
type state byte

const (
	stateOK         state = iota // of a pair: equal, or the hashes follow
	stateDiffers                 // the answer to roots
	stateRebuilding              // there are no trees that can be trusted
	stateMissing                 // of an object
	stateUnreadable              // of an object
)

// request begins a request: with the version of the ring that the sender sees.
func request(version uint64) []byte { return wire.AppendUint(nil, version) }

// A rootsRequest compares whole pairs.
type rootsRequest struct {
	levels []int
	pairs  []pair
	hashes []uint64 // of the sender, by pair
}

// encodeRoots makes the first message of an exchange. For partitions 0 and 1 with n=3 in ring
// version 1:
//
//	01 | 01 03 | 02 | 00 03 hash[8] | 01 03 hash[8]
func encodeRoots(version uint64, q rootsRequest) []byte {
	b := wire.AppendUint(request(version), len(q.levels))
	for _, n := range q.levels {
		b = wire.AppendUint(b, n)
	}
	b = wire.AppendUint(b, len(q.pairs))
	for i, p := range q.pairs {
		b = binary.BigEndian.AppendUint64(appendPair(b, p), q.hashes[i])
	}
	return b
}

// roots decodes encodeRoots. The numbers given to Count, here and below, are the least bytes of an
// item.
func (r *reader) roots() (q rootsRequest, err error) {
	for range r.Count(1) {
		q.levels = append(q.levels, int(r.Uint(maxLevel)))
	}
	for range r.Count(10) {
		q.pairs = append(q.pairs, r.pair())
		q.hashes = append(q.hashes, r.Uint64())
	}
	return q, r.End()
}

// A rootReply is the answer for one pair.
type rootReply struct {
	state state
	hash  uint64 // of the peer, if it differs
	count uint64 // of keys, if it differs
}

func appendRoot(b []byte, a rootReply) []byte {
	b = append(b, byte(a.state))
	if a.state == stateDiffers {
		b = wire.AppendUint(binary.BigEndian.AppendUint64(b, a.hash), a.count)
	}
	return b
}

// decodeRootReplies decodes n replies. They have no pairs in them, and come in the order of the
// request.
func decodeRootReplies(b []byte, n int) ([]rootReply, error) {
	r := read(b)
	replies := make([]rootReply, n)
	for i := range replies {
		a := rootReply{state: state(r.Uint(uint64(stateRebuilding)))}
		if a.state == stateDiffers {
			a.hash, a.count = r.Uint64(), r.Uint(math.MaxInt64)
		}
		replies[i] = a
	}
	return replies, r.End()
}

func encodeBranches(version uint64, pairs []pair) []byte {
	b := wire.AppendUint(request(version), len(pairs))
	for _, p := range pairs {
		b = appendPair(b, p)
	}
	return b
}

func (r *reader) branches() (pairs []pair, err error) {
	for range r.Count(2) {
		pairs = append(pairs, r.pair())
	}
	return pairs, r.End()
}

// A leavesRequest asks for the leaves of the branches in the set.
type leavesRequest struct {
	pair     pair
	branches uint32
}

func encodeLeaves(version uint64, list []leavesRequest) []byte {
	b := wire.AppendUint(request(version), len(list))
	for _, q := range list {
		b = wire.AppendUint(appendPair(b, q.pair), q.branches)
	}
	return b
}

func (r *reader) leaves() (list []leavesRequest, err error) {
	for range r.Count(3) {
		list = append(list, leavesRequest{r.pair(), uint32(r.Uint(math.MaxUint32))})
	}
	return list, r.End()
}

// decodeHashes decodes the answer to branches and to leaves: for each i, groups[i] times 32
// hashes, or nil if the peer has no trees for it.
func decodeHashes(b []byte, groups []int) ([][][fanout]uint64, error) {
	r := read(b)
	all := make([][][fanout]uint64, len(groups))
	for i, n := range groups {
		switch state(r.Uint(uint64(stateRebuilding))) {
		case stateOK:
			all[i] = make([][fanout]uint64, n)
			for j := range all[i] {
				all[i][j] = r.hashes()
			}
		case stateRebuilding:
		default:
			r.Fail("bad state")
		}
	}
	return all, r.End()
}

// A keysRequest asks for a page of the keys in some leaves, after a name.
type keysRequest struct {
	pair    pair
	objects bool // with objects, not only digests
	leaves  leafSet
	after   string
}

func encodeKeys(version uint64, q keysRequest) []byte {
	b := wire.AppendBool(appendPair(request(version), q.pair), q.objects)
	// Always 128 bytes, a bit per leaf.
	for _, set := range q.leaves {
		b = binary.BigEndian.AppendUint32(b, set)
	}
	return wire.AppendBytes(b, q.after)
}

func (r *reader) keys() (q keysRequest, err error) {
	q.pair, q.objects = r.pair(), r.Bool()
	for i := range q.leaves {
		if b := r.Take(4); b != nil {
			q.leaves[i] = binary.BigEndian.Uint32(b)
		}
	}
	q.after = r.Text()
	return q, r.End()
}

// An entry is a key with its digest, and its object if the request wants objects.
type entry struct {
	name   string
	digest uint64 // corruptDigest: it cannot be read
	object vclock.Object
}

// A page has the keys after some name, ascending: up to upto, or all if done.
type page struct {
	entries []entry
	upto    string // "" if done
	done    bool
}

func appendPage(b []byte, p page, objects bool) []byte {
	b = wire.AppendUint(wire.AppendBytes(wire.AppendBool(b, p.done), p.upto), len(p.entries))
	for i := range p.entries {
		e := &p.entries[i]
		b = wire.AppendBytes(b, e.name)
		switch {
		case !objects:
			b = binary.BigEndian.AppendUint64(b, e.digest)
		case e.digest == corruptDigest:
			// An empty object stands for one that cannot be read.
			b = wire.AppendUint(b, 0)
		default:
			b = e.object.Append(wire.AppendUint(b, e.object.Size()))
		}
	}
	return b
}

// decodePage decodes the answer to keys. It refuses a page whose keys are out of order, and one
// that does not go beyond after: the exchange would never end.
func decodePage(b []byte, objects bool, after string) (p page, err error) {
	r := read(b)
	p.done, p.upto = r.Bool(), r.Text()
	last := after
	for range r.Count(2) {
		e := entry{name: r.Text()}
		if !objects {
			e.digest = r.Uint64()
		} else if encoded := r.Bytes(); len(encoded) == 0 {
			e.digest = corruptDigest
		} else {
			e.object = cluster.ReadObject(&r.Reader, encoded)
			e.digest = digestOf(e.object)
		}
		// A missing object has no entry, so a digest of 0 is an error, too.
		if e.name <= last || !p.done && e.name > p.upto || e.digest == 0 {
			r.Fail("keys out of order")
			break
		}
		last = e.name
		p.entries = append(p.entries, e)
	}
	// A page that is not the last one says how far it goes, and goes further than the one before.
	if p.done != (p.upto == "") || !p.done && p.upto <= after {
		r.Fail("bad bounds")
	}
	return p, r.End()
}

func encodeFetch(version uint64, q pair, names []string) []byte {
	b := wire.AppendUint(appendPair(request(version), q), len(names))
	for _, name := range names {
		b = wire.AppendBytes(b, name)
	}
	return b
}

func (r *reader) fetch() (q pair, names []string, err error) {
	q = r.pair()
	for range r.Count(1) {
		names = append(names, r.Text())
	}
	return q, names, r.End()
}

// A fetched is the answer for one name.
type fetched struct {
	state  state // OK, missing or unreadable
	object vclock.Object
}

func appendFetched(b []byte, f fetched) []byte {
	b = append(b, byte(f.state))
	if f.state == stateOK {
		b = f.object.Append(wire.AppendUint(b, f.object.Size()))
	}
	return b
}

// decodeFetched decodes the answer to a request for asked objects. It has at least one.
func decodeFetched(b []byte, asked int) ([]fetched, error) {
	r := read(b)
	var list []fetched
	// The answer has as many objects as fitted, and does not say how many.
	for r.Len() > 0 && len(list) < asked {
		f := fetched{state: state(r.Uint(uint64(stateUnreadable)))}
		switch f.state {
		case stateOK:
			f.object = cluster.ReadObject(&r.Reader, r.Bytes())
		case stateMissing, stateUnreadable:
		default:
			r.Fail("bad state")
		}
		list = append(list, f)
	}
	if len(list) == 0 {
		r.Fail("no object")
	}
	return list, r.End()
}

func encodeRescan(version uint64, partitions []uint16) []byte {
	b := wire.AppendUint(request(version), len(partitions))
	for _, p := range partitions {
		b = wire.AppendUint(b, p)
	}
	return b
}

func (r *reader) rescan() (partitions []uint16, err error) {
	for range r.Count(1) {
		partitions = append(partitions, r.partition())
	}
	return partitions, r.End()
}

func encodeDirty(version uint64, list []sentMark) []byte {
	b := wire.AppendUint(request(version), len(list))
	for _, m := range list {
		b = wire.AppendUint(wire.AppendBytes(b, m.member), m.partition)
	}
	return b
}

func (r *reader) dirty() (list []sentMark, err error) {
	for range r.Count(2) {
		list = append(list, sentMark{r.Text(), r.partition()})
	}
	return list, r.End()
}
