package storage

import (
	"encoding/binary"
	"math"
	"slices"

	"cartwheel/internal/base/wire"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/model/register"
	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

// Most writes replace the only value of their record, and need its clock but not its content. The cache therefore also
// keeps the stubs of records (see vclock.Object.IsStub), and such a write reads nothing from the database. A stub is never
// the current state of a record in a batch for longer than one operation, which either replaces the stub or fails.
//
//	entry = seal | size | blob-size blob-id[16]? | actor | stub

// encodeStub returns the sealed stub of the local record st, or nil if the record gets no stub. key is its database key.
func (s *Store) encodeStub(k Key, key []byte, st *storedRecord) []byte {
	o := st.record.Object
	if !o.CanBeStub() || register.Is(o) || crdt.TypeOf(o) != crdt.None || st.head.Count > 0 {
		return nil
	}
	b := codec.NewValue(codec.FormRecord, 64+st.size-len(o.Siblings[0].Value))
	if b = wire.AppendUint(wire.AppendUint(b, st.size), uint64(st.blob.Size)); st.blob.IsSet() {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, st.blob.ID.Series), st.blob.ID.Sequence)
	}
	b = wire.AppendUint(binary.BigEndian.AppendUint64(b, st.record.Actor.Run), st.record.Actor.Epoch)
	return codec.Seal(key, o.AppendStub(b, s.recentWrites.hashWrite(k, &o.Siblings[0])))
}

// readStub returns the record of k with its object as a stub. On a miss, or if the entry fails verification, the result's
// size is 0. A hint always misses.
func (s *Store) readStub(k Key) (st storedRecord) {
	var buf [128]byte // large enough for most keys
	key := codec.RecordKeyspace.AppendKey(buf[:0], k)
	value := s.cache.getStub(key)
	if value == nil {
		return storedRecord{}
	}
	_, body, err := codec.Unseal(key, value)
	if err != nil {
		return storedRecord{}
	}
	r := wire.Read(body, ErrCorrupt)
	if st.size, st.blob.Size = int(r.Uint(math.MaxInt)), int64(r.Uint(math.MaxInt64)); st.blob.Size > 0 {
		st.blob.ID.Series, st.blob.ID.Sequence = r.Uint64(), r.Uint64()
	}
	st.record.Actor = vclock.Actor{Run: r.Uint64(), Epoch: r.Uint(math.MaxUint64)}
	if st.record.Object, err = vclock.DecodeStub(r.Rest()); err != nil {
		return storedRecord{}
	}
	return st
}

// CachedStub returns the stub of k's object if the stub is in memory, and never blocks. See [vclock.Object.IsStub].
func (s *Store) CachedStub(k Key) (stub vclock.Object, ok bool) {
	st := s.readStub(k)
	if st.size > 0 {
		s.stats.gets.Add(1)
	}
	return st.record.Object, st.size > 0
}

// readStubFor is like readStub, but misses unless the stub is all that o needs. The result is valid only until the
// committer applies another operation.
func (s *Store) readStubFor(o *op) storedRecord {
	st := s.readStub(o.key)
	// An object near the size limit needs its real size (see checkPutLimits).
	if st.size == 0 || int64(st.size)+o.size > s.cfg.MaxObjectBytes || !s.replacesOnlySibling(o, st.record) ||
		!s.observers.acceptStubs() || readsValues(s.derived.LatestIndexer(), o.key.Name) {
		return storedRecord{}
	}
	return st
}

// replacesOnlySibling reports whether o either fails, or replaces the sibling of r without using its content. The content
// is returned to a retry, and is stored again after a rollback or if two objects have replaced each other's values.
func (s *Store) replacesOnlySibling(o *op, r vclock.Record) bool {
	old := &r.Object.Siblings[0]
	switch {
	case o.kind == opPut && o.update == nil && o.base == nil:
		isSetBack, _ := s.isSetBack(r, vclock.Object{Clock: o.write.Context})
		return !isSetBack && (o.write.TakeLocal || o.write.Context.Covers(old.Dot)) && !s.isRetry(r.Object, o)
	case o.kind == opMerge && len(o.object.Siblings) > 0 && !register.Is(o.object):
		isSetBack, _ := s.isSetBack(r, o.object)
		hasKnownSibling := slices.ContainsFunc(o.object.Siblings, func(added vclock.Sibling) bool { return r.Object.Clock.Replaces(&added) })
		return !isSetBack && o.object.Clock.Covers(old.Dot) && !hasKnownSibling
	}
	return false
}

// readsValues reports whether the index entries of a record can depend on its values. indexer may be nil.
func readsValues(indexer Indexer, name string) bool {
	i, ok := indexer.(interface{ ReadsValues(name string) bool })
	return indexer != nil && (!ok || i.ReadsValues(name))
}
