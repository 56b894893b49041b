package storage

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

const (
	// cacheShards is the number of independently locked shards, which lets readers on several CPUs
	// use the cache at once.
	cacheShards = 16
	// cacheEntryBytes is the memory overhead of one entry, not counting its value.
	cacheEntryBytes = 80
	// cacheMaxPresize limits the initial size of a new generation's map, because a commit allocates
	// that map while holding all shard locks. Go grows a map beyond this size incrementally.
	cacheMaxPresize = 1024
)

// cache holds the sealed values of recently read or written local records. It saves Badger from
// searching every level and copying the value several times. All cached values are durable, and
// unseal verifies a value on every use. Values are shared and never modified.
//
// The cache stores only the hash of a key, so the garbage collector has just one pointer to follow
// per value. Two keys with the same hash share a slot. The checksum covers the key, so the other
// key's value fails verification and counts as a miss.
//
// Each shard approximates LRU with two generations. A hit in the older generation copies the value
// to the younger one. When the younger generation is full, it replaces the older one.
//
// The cache also holds the digests of many more records, because a quorum read asks most replicas
// only for a digest. For overwrites it holds their stubs (see stubs.go), which take their memory from the values.
//
// The cache never returns an older value than a new database snapshot would. Two rules ensure this.
// A commit becomes visible and updates the cache while all shard locks are held (applyCommit). A
// reader adds a value only if nothing was committed after the reader's snapshot (addIfCurrent).
type cache struct {
	// The seed is random, so that clients cannot choose keys that all fall into one shard.
	seed         maphash.Seed
	limit        int64  // byte limit of one generation of one shard that has no stubs
	lastCommitTS uint64 // written under all shard locks, read under any of them
	shards       [cacheShards]cacheShard
	evictedStubs atomic.Int64
	clears       atomic.Uint64 // counts the calls of clear, before they evict anything
}

// cacheShard holds the values whose key hashes are equal modulo cacheShards.
type cacheShard struct {
	mu             sync.Mutex
	younger, older map[uint64][]byte // values by key hash; nil after close
	bytes          int64             // size of younger
	olderBytes     int64             // size of older when it replaced its predecessor
	digests        digestTable
	stubs          stubTable
	_              [64]byte // padding that keeps shards in separate CPU cache lines
}

// newCache returns a cache with the given memory limits, in bytes, for values, digests and stubs.
func newCache(values, digests, stubs int64) *cache {
	c := &cache{seed: maphash.MakeSeed(), limit: values / cacheShards / 2}
	for i := range c.shards {
		c.shards[i].younger = map[uint64][]byte{}
		c.shards[i].digests.maxSlots = int(digests / cacheShards / digestSlotBytes)
		c.shards[i].stubs = newStubTable(stubs/cacheShards, &c.evictedStubs)
	}
	return c
}

// shardFor returns the shard of a database key, and the key's hash, which is never 0.
func (c *cache) shardFor(key []byte) (*cacheShard, uint64) {
	hash := maphash.Bytes(c.seed, key)
	return &c.shards[hash%cacheShards], hash | 1
}

// getDigest returns the cached object digest for a database key, or 0 on a miss.
func (c *cache) getDigest(key []byte) uint64 {
	s, hash := c.shardFor(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.digests.get(hash)
}

// getStub returns a copy of the cached stub for a database key, or nil on a miss. The caller must verify it with unseal.
func (c *cache) getStub(key []byte) []byte {
	s, hash := c.shardFor(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.stubs.get(hash)
}

// get returns the cached value for a database key, or nil on a miss. The caller must verify the
// value with unseal.
func (c *cache) get(key []byte) []byte {
	s, hash := c.shardFor(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if value, ok := s.younger[hash]; ok {
		return value
	}
	value, ok := s.older[hash]
	if ok {
		// The value is in use, so copy it to the younger generation.
		s.set(hash, value, c.limit)
	}
	return value
}

// addIfCurrent caches an entry that a reader found at the snapshot timestamp at, unless there has
// been a later commit, or the cache has been cleared since the reader loaded clears.
func (c *cache) addIfCurrent(e engine.Entry, at, clears uint64) {
	s, hash := c.shardFor(e.Key)
	s.mu.Lock()
	defer s.mu.Unlock()
	// For example, a reader finds v1 at snapshot 7, and commit 8 caches v2 before the reader gets
	// here. v1 must not replace v2.
	if at >= c.lastCommitTS && clears == c.clears.Load() {
		s.update(hash, e, c.limit)
	}
}

// applyCommit atomically calls publish, which makes the commit with timestamp at visible to
// readers, and updates the cache with that commit's changes.
func (c *cache) applyCommit(changes []engine.Entry, at uint64, publish func()) {
	// Without all the locks, a reader could find the new value in the database and then the old
	// value in the cache.
	for i := range c.shards {
		c.shards[i].mu.Lock()
	}
	defer func() {
		for i := range c.shards {
			c.shards[i].mu.Unlock()
		}
	}()
	publish()
	c.lastCommitTS = at
	for _, e := range changes {
		s, hash := c.shardFor(e.Key)
		s.update(hash, e, c.limit)
	}
}

// remove evicts the value, the digest and the stub of a database key.
func (c *cache) remove(key []byte) {
	s, hash := c.shardFor(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.update(hash, engine.Entry{Key: key}, c.limit)
}

// clear evicts all values, digests and stubs.
func (c *cache) clear() {
	c.clears.Add(1)
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		if s.younger != nil {
			s.younger, s.older, s.bytes, s.olderBytes = map[uint64][]byte{}, nil, 0, 0
		}
		s.digests.clear()
		s.stubs.clear()
		s.mu.Unlock()
	}
}

// cacheableValue returns the value of e, or nil if it should not be cached. Only complete local
// records are cached, because hints are short-lived, and a chunk header or a blob reference is useless on its own.
func cacheableValue(e engine.Entry) []byte {
	if e.Key[0] != codec.RecordKeyspace.Prefix || len(e.Value) < codec.SealBytes || e.Value[4] != codec.FormRecord && e.Value[4] != codec.FormBlob {
		return nil
	}
	return e.Value
}

// update replaces everything that the shard has for hash with e. The caller must hold s.mu.
func (s *cacheShard) update(hash uint64, e engine.Entry, limit int64) {
	if s.younger == nil {
		return
	}
	if e.IsTombstone {
		e = s.keepCachedParts(hash, e)
	}
	s.digests.set(hash, e.Digest)
	s.stubs.set(hash, e.Stub)
	s.set(hash, cacheableValue(e), limit)
}

// keepCachedParts returns e without the parts of which the shard has no earlier version. The caller
// must hold s.mu.
func (s *cacheShard) keepCachedParts(hash uint64, e engine.Entry) engine.Entry {
	if s.digests.get(hash) == 0 {
		e.Digest = 0
	}
	if s.stubs.get(hash) == nil {
		e.Stub = nil
	}
	if s.younger[hash] == nil && s.older[hash] == nil {
		e.Value = nil
	}
	return e
}

func hasOnlyTombstones(o vclock.Object) bool {
	return !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool { return !s.Deleted })
}

// set stores value under hash in the younger generation, which may hold limit bytes less half the size of the stubs. If value is
// nil or exceeds that limit, set removes the hash instead. The caller must hold s.mu.
func (s *cacheShard) set(hash uint64, value []byte, limit int64) {
	if old, ok := s.younger[hash]; ok {
		s.bytes -= cacheCharge(old)
	}
	size, limit := cacheCharge(value), limit-(s.stubs.bytes+1)/2
	if value == nil || size > limit {
		delete(s.younger, hash)
		delete(s.older, hash)
		return
	}
	// The older generation can exceed its limit, because the stubs may have grown since it was filled.
	if s.bytes+size > min(limit, 2*limit-s.olderBytes) {
		// The younger generation is full and replaces the older one. This evicts every value that
		// has not been used since the last rotation.
		s.older, s.younger = s.younger, make(map[uint64][]byte, min(len(s.younger), cacheMaxPresize))
		s.olderBytes, s.bytes = s.bytes, 0
	}
	s.bytes += size
	s.younger[hash] = value
}

// cacheCharge returns how many bytes value counts toward the cache's limit.
func cacheCharge(value []byte) int64 { return int64(len(value) + cacheEntryBytes) }

// close empties the cache permanently. Later updates are ignored.
func (c *cache) close() {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.younger, s.older, s.digests = nil, nil, digestTable{}
		s.stubs.clear()
		s.mu.Unlock()
	}
}
