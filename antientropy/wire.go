package antientropy

import (
	"encoding/binary"
	"math"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/cluster"
	"cartwheel/vclock"
)

// maxPageBytes limits a response with keys or objects. A larger object is sent by itself.
const maxPageBytes = 256 << 10

// A request starts with the ring version, and a response starts with an outcome. Integers are
// unsigned varints, hashes have 8 bytes, and strings have a length prefix. A tree is a partition
// and an n_val.
//
//	roots     [n_val] [tree hash]         -> [state (if it differs: hash count)]
//	branches  [tree]                      -> [state (if OK: 32 hashes)]
//	leaves    [tree branches]             -> [state (if OK: 32 hashes per branch)]
//	history   tree leaves                 -> [count xor [name count+1 xor]]
//	keys      tree objects leaves after   -> done upto [name digest | name object]
//	fetch     tree [name]                 -> [state object]
//	rescan    [partition]                 -> nothing
//	dirty     [member partition]          -> nothing
//	end                                   -> nothing
//
// The response to history or fetch covers the longest prefix of the leaves or names that fits.

// An outcome is the first byte of a response, and says whether the request was served. The
// requesting node reacts as follows:
//
//	outcomeOK        it continues
//	outcomeBusy      it skips the partition during a repair, and otherwise aborts the session
//	outcomeRefused   it aborts the session
//	outcomeClaimed   it skips the partition
type outcome byte

const (
	outcomeOK      outcome = iota
	outcomeBusy            // the node is serving too many sessions; retry later
	outcomeRefused         // for example, the ring versions differ; the reason follows as text
	outcomeClaimed         // the partition is being repaired with another member; retry later
)

// An itemState is the part of a response that describes one tree or object.
type itemState byte

const (
	stateOK         itemState = iota // the roots are equal, or the hashes or the object follow
	stateDiffers                     // the roots differ
	stateRebuilding                  // the partition has no valid trees
	stateMissing                     // only for objects
	stateUnreadable                  // only for objects
)

// newRequest returns the header of a request, which is the sender's ring version.
func newRequest(version uint64) []byte { return wire.AppendUint(nil, version) }

// A rootsRequest asks the peer to compare the root hashes of some trees.
type rootsRequest struct {
	nVals  []int
	ids    []treeID
	hashes []uint64 // the sender's root hash for each of ids
}

// encodeRoots encodes the first request of a session. For partitions 0 and 1 with n_val 3 in ring
// version 1, the result is:
//
//	01 | 01 03 | 02 | 00 03 hash[8] | 01 03 hash[8]
func encodeRoots(version uint64, q rootsRequest) []byte {
	b := wire.AppendUint(newRequest(version), len(q.nVals))
	for _, n := range q.nVals {
		b = wire.AppendUint(b, n)
	}
	b = wire.AppendUint(b, len(q.ids))
	for i, id := range q.ids {
		b = binary.BigEndian.AppendUint64(appendTreeID(b, id), q.hashes[i])
	}
	return b
}

// readRootsRequest decodes the body of a request from encodeRoots, which holds the sender's n_vals
// and the root hash of each tree to compare.
//
// In all request decoders, the argument of r.Count is the minimum size of a list item in bytes.
func (r *reader) readRootsRequest() (q rootsRequest, err error) {
	for range r.Count(1) {
		q.nVals = append(q.nVals, int(r.Uint(maxNVal)))
	}
	for range r.Count(10) {
		q.ids = append(q.ids, r.readTreeID())
		q.hashes = append(q.hashes, r.Uint64())
	}
	return q, r.End()
}

// A rootReply is the result of comparing the root of one tree.
type rootReply struct {
	state itemState
	hash  uint64 // the responder's root hash, if it differs
	count uint64 // the responder's number of keys, if the root differs
}

func appendRootReply(b []byte, reply rootReply) []byte {
	b = append(b, byte(reply.state))
	if reply.state == stateDiffers {
		b = wire.AppendUint(binary.BigEndian.AppendUint64(b, reply.hash), reply.count)
	}
	return b
}

// decodeRootReplies decodes a response with n replies, which are in the order of the request.
func decodeRootReplies(b []byte, n int) ([]rootReply, error) {
	r := newReader(b)
	replies := make([]rootReply, n)
	for i := range replies {
		reply := rootReply{state: itemState(r.Uint(uint64(stateRebuilding)))}
		if reply.state == stateDiffers {
			reply.hash, reply.count = r.Uint64(), r.Uint(math.MaxInt64)
		}
		replies[i] = reply
	}
	return replies, r.End()
}

// encodeBranches encodes a request for the branch hashes of the given trees. version is the ring
// version.
func encodeBranches(version uint64, ids []treeID) []byte {
	b := wire.AppendUint(newRequest(version), len(ids))
	for _, id := range ids {
		b = appendTreeID(b, id)
	}
	return b
}

func (r *reader) readBranchesRequest() (ids []treeID, err error) {
	for range r.Count(2) {
		ids = append(ids, r.readTreeID())
	}
	return ids, r.End()
}

// A leavesRequest asks for the leaf hashes of a bit set of branches in one tree.
type leavesRequest struct {
	id       treeID
	branches uint32
}

// encodeLeaves encodes a request for the leaf hashes of the listed branches.
func encodeLeaves(version uint64, list []leavesRequest) []byte {
	b := wire.AppendUint(newRequest(version), len(list))
	for _, q := range list {
		b = wire.AppendUint(appendTreeID(b, q.id), q.branches)
	}
	return b
}

func (r *reader) readLeavesRequest() (list []leavesRequest, err error) {
	for range r.Count(3) {
		list = append(list, leavesRequest{r.readTreeID(), uint32(r.Uint(math.MaxUint32))})
	}
	return list, r.End()
}

// decodeHashes decodes the response to a branches or leaves request. Element i of the result has
// groups[i] groups of 32 hashes, or is nil if the peer has no valid tree.
func decodeHashes(b []byte, groups []int) ([][][fanout]uint64, error) {
	r := newReader(b)
	all := make([][][fanout]uint64, len(groups))
	for i, n := range groups {
		switch itemState(r.Uint(uint64(stateRebuilding))) {
		case stateOK:
			all[i] = make([][fanout]uint64, n)
			for j := range all[i] {
				all[i][j] = r.readHashGroup()
			}
		case stateRebuilding:
		default:
			r.Fail("bad state")
		}
	}
	return all, r.End()
}

func encodeHistoryRequest(version uint64, id treeID, leaves *leafSet) []byte {
	return appendLeafSet(appendTreeID(newRequest(version), id), leaves)
}

func (r *reader) readHistoryRequest() (id treeID, leaves leafSet, err error) {
	if id, leaves = r.readTreeID(), r.readLeafSet(); leaves.isEmpty() {
		r.Fail("no leaf")
	}
	return id, leaves, r.End()
}

// appendHistories appends the histories that fit into about maxPageBytes. If even the first is too long, its oldest
// changes are left out.
func appendHistories(b []byte, list []leafHistory) []byte {
	for i, h := range list {
		n := 0
		for size := len(b); n < len(h.changes) && size < maxPageBytes; n++ {
			size += len(h.changes[n].name) + entryOverhead
		}
		if i > 0 && n < len(h.changes) {
			break
		}
		b = binary.BigEndian.AppendUint64(wire.AppendUint(b, uint64(h.current.count)), h.current.xor)
		b = wire.AppendUint(b, n)
		for _, c := range h.changes[:n] {
			b = wire.AppendUint(wire.AppendBytes(b, c.name), uint64(c.delta.count+1))
			b = binary.BigEndian.AppendUint64(b, c.delta.xor)
		}
	}
	return b
}

// decodeHistories decodes the response to a history request, which covers at least the first of the requested leaves.
func decodeHistories(b []byte, requested *leafSet) (list []leafHistory, err error) {
	r := newReader(b)
	for _, leaf := range requested.list() {
		h := leafHistory{leaf: leaf, current: summary{count: int64(r.Uint(math.MaxInt32)), xor: r.Uint64()}}
		for range r.Count(10) {
			h.changes = append(h.changes, change{r.Text(), summary{count: int64(r.Uint(2)) - 1, xor: r.Uint64()}})
		}
		if list = append(list, h); r.Len() == 0 {
			break
		}
	}
	return list, r.End()
}

// A keysRequest asks for the page of keys in some leaves that starts after a given name.
type keysRequest struct {
	id          treeID
	withObjects bool // include the objects, and not only their digests
	leaves      leafSet
	after       string
}

// encodeKeys encodes a request for one page of the keys in the selected leaves of a tree.
func encodeKeys(version uint64, q keysRequest) []byte {
	b := wire.AppendBool(appendTreeID(newRequest(version), q.id), q.withObjects)
	return wire.AppendBytes(appendLeafSet(b, &q.leaves), q.after)
}

func (r *reader) readKeysRequest() (q keysRequest, err error) {
	q.id, q.withObjects = r.readTreeID(), r.Bool()
	q.leaves, q.after = r.readLeafSet(), r.Text()
	return q, r.End()
}

// An entry is a key of a page with its digest, and with its object if objects were requested.
type entry struct {
	name   string
	digest uint64 // corruptDigest if the record is unreadable
	object vclock.Object
}

// A page holds the selected keys after some name, in ascending order. It covers the names up to and
// including upto, or all remaining names if done is true.
type page struct {
	entries []entry
	upto    string // "" if done is true
	done    bool
}

// appendPage appends the encoded page to b. Each entry has its object if objects is true, and
// otherwise its digest.
func appendPage(b []byte, p page, objects bool) []byte {
	b = wire.AppendUint(wire.AppendBytes(wire.AppendBool(b, p.done), p.upto), len(p.entries))
	for i := range p.entries {
		e := &p.entries[i]
		b = wire.AppendBytes(b, e.name)
		switch {
		case !objects:
			b = binary.BigEndian.AppendUint64(b, e.digest)
		case e.digest == corruptDigest:
			// An empty object stands for an unreadable record.
			b = wire.AppendUint(b, 0)
		default:
			b = e.object.Append(wire.AppendUint(b, e.object.Size()))
		}
	}
	return b
}

// decodePage decodes the response to a keys request. It rejects a page whose keys are out of order,
// and a page that does not advance beyond after, because the session would never finish. objects
// says whether the entries hold objects instead of digests.
func decodePage(b []byte, objects bool, after string) (p page, err error) {
	r := newReader(b)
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
		// A missing object has no entry, so a digest of 0 is malformed too.
		if e.name <= last || !p.done && e.name > p.upto || e.digest == 0 {
			r.Fail("keys out of order")
			break
		}
		last = e.name
		p.entries = append(p.entries, e)
	}
	// Every page but the last must have an upper bound, which must be greater than that of the
	// previous page.
	if p.done != (p.upto == "") || !p.done && p.upto <= after {
		r.Fail("bad bounds")
	}
	return p, r.End()
}

// encodeFetch encodes a request for the objects of the named keys.
func encodeFetch(version uint64, id treeID, names []string) []byte {
	b := wire.AppendUint(appendTreeID(newRequest(version), id), len(names))
	for _, name := range names {
		b = wire.AppendBytes(b, name)
	}
	return b
}

func (r *reader) readFetchRequest() (id treeID, names []string, err error) {
	id = r.readTreeID()
	for range r.Count(1) {
		names = append(names, r.Text())
	}
	return id, names, r.End()
}

// A fetchResult is the part of a fetch response for one key.
type fetchResult struct {
	state  itemState // stateOK, stateMissing or stateUnreadable
	object vclock.Object
}

func appendFetchResult(b []byte, f fetchResult) []byte {
	b = append(b, byte(f.state))
	if f.state == stateOK {
		b = f.object.Append(wire.AppendUint(b, f.object.Size()))
	}
	return b
}

// decodeFetchResults decodes the response to a fetch request, which has at least one and at most
// the requested number of results.
func decodeFetchResults(b []byte, requested int) ([]fetchResult, error) {
	r := newReader(b)
	var list []fetchResult
	// The response has no count, and holds as many objects as fit.
	for r.Len() > 0 && len(list) < requested {
		f := fetchResult{state: itemState(r.Uint(uint64(stateUnreadable)))}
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

// encodeRescan encodes a request that makes the peer rebuild its trees for the partitions.
func encodeRescan(version uint64, partitions []uint16) []byte {
	b := wire.AppendUint(newRequest(version), len(partitions))
	for _, p := range partitions {
		b = wire.AppendUint(b, p)
	}
	return b
}

func (r *reader) readRescanRequest() (partitions []uint16, err error) {
	for range r.Count(1) {
		partitions = append(partitions, r.readPartition())
	}
	return partitions, r.End()
}

// encodeDirty encodes a request that hands dirty marks, each naming a replica that needs repair, to
// an owner of their partitions.
func encodeDirty(version uint64, list []replicaID) []byte {
	b := wire.AppendUint(newRequest(version), len(list))
	for _, m := range list {
		b = wire.AppendUint(wire.AppendBytes(b, m.member), m.partition)
	}
	return b
}

// readDirtyRequest decodes the body of a request from encodeDirty, and returns the replicas that
// need repair.
func (r *reader) readDirtyRequest() (list []replicaID, err error) {
	for range r.Count(2) {
		list = append(list, replicaID{r.Text(), r.readPartition()})
	}
	return list, r.End()
}
