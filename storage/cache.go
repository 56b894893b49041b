package storage

import (
	"hash/maphash"
	"sync"
)

const (
	// cacheShards lets readers on several processors look things up at once.
	cacheShards = 16
	// cacheEntryBytes is the memory of an entry besides its value.
	cacheEntryBytes = 80
	// cachePresized bounds the map that a generation begins with, as a commit makes it under all locks. Go grows a larger map
	// in small steps.
	cachePresized = 1024
)

// cache has the sealed values of the own records that were written or read last. Badger would
// search every level for them and copy them several times. The cache has only values that are
// durable, and each is checked (unseal) every time it is used. Values are shared and never changed.
//
// The cache keeps only the hash of a key, so the collector has one pointer to follow for each value. Two keys with the same hash
// share a place. The checksum covers the key, so the value of the other one fails the check and counts as absent.
//
// Each shard has two generations. A value that is used in the older one moves to the younger one.
// When the younger one is full it becomes the older one, whose values are forgotten.
//
// The cache also has the digests of many more records. Most replicas of a read are asked for nothing else.
//
// The cache never returns an older value than a new snapshot of the database would. For this, a
// commit becomes visible and its values enter the cache under all locks at once (replace), and a
// value that a reader found enters only if nothing was committed since the reader's snapshot
// (fill).
type cache struct {
	// A seed per process: nobody can choose keys that all fall into one shard.
	seed   maphash.Seed
	limit  int64  // bytes of one generation of one shard
	last   uint64 // timestamp of the newest commit; written under all locks, read under any of them
	shards [cacheShards]cacheShard
}

// A cacheShard has the values whose keys have the same hash, modulo cacheShards.
type cacheShard struct {
	mu             sync.Mutex
	younger, older map[uint64][]byte // by hash; nil when the cache is closed
	bytes          int64             // of younger
	digests        digestTable
	_              [64]byte // keeps the next shard out of this one's processor cache line
}

// newCache returns a cache with so many bytes for values and for digests.
func newCache(values, digests int64) *cache {
	c := &cache{seed: maphash.MakeSeed(), limit: values / cacheShards / 2}
	for i := range c.shards {
		c.shards[i].younger = map[uint64][]byte{}
		c.shards[i].digests.most = int(digests / cacheShards / digestSlotBytes)
	}
	return c
}

// shard returns the shard of a database key, and the key's hash there, which is not 0.
func (c *cache) shard(key []byte) (*cacheShard, uint64) {
	hash := maphash.Bytes(c.seed, key)
	return &c.shards[hash%cacheShards], hash | 1
}

// digest returns the digest of the object under a database key, 0 if the cache does not have it.
func (c *cache) digest(key []byte) uint64 {
	s, hash := c.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.digests.get(hash)
}

// get returns the value of a database key, nil if the cache does not have it. The caller must unseal it.
func (c *cache) get(key []byte) []byte {
	s, hash := c.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	if value, ok := s.younger[hash]; ok {
		return value
	}
	value, ok := s.older[hash]
	if ok {
		// The value is in use, so it goes into the next generation, too.
		s.set(hash, value, c.limit)
	}
	return value
}

// fill adds a value that a reader found at snapshot at.
func (c *cache) fill(e entry, at uint64) {
	s, hash := c.shard(e.key)
	s.mu.Lock()
	defer s.mu.Unlock()
	// Example: a reader finds v1 at snapshot 7. Before the reader comes here, commit 8 brings v2
	// into the cache. v1 must not take its place.
	if at >= c.last {
		s.set(hash, e.cached(), c.limit)
		s.digests.set(hash, e.digest)
	}
}

// replace calls publish, which makes a commit visible, and takes over the values of that commit.
func (c *cache) replace(changes []entry, at uint64, publish func()) {
	// With a lock less, a reader could find the new value in the database, and then the old one
	// here.
	for i := range c.shards {
		c.shards[i].mu.Lock()
	}
	defer func() {
		for i := range c.shards {
			c.shards[i].mu.Unlock()
		}
	}()
	publish()
	c.last = at
	for _, e := range changes {
		s, hash := c.shard(e.key)
		s.set(hash, e.cached(), c.limit)
		s.digests.set(hash, e.digest)
	}
}

// forget removes a key.
func (c *cache) forget(key []byte) {
	s, hash := c.shard(key)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.set(hash, nil, c.limit)
	s.digests.set(hash, 0)
}

// clear removes everything.
func (c *cache) clear() {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		if s.younger != nil {
			s.younger, s.older, s.bytes = map[uint64][]byte{}, nil, 0
		}
		s.digests.clear()
		s.mu.Unlock()
	}
}

// cached returns the value of e, or nil if it is none to keep: hints leave soon, and heads are of no use without their chunks.
func (e entry) cached() []byte {
	if e.key[0] != recordKeyspace.prefix || len(e.value) < sealBytes || e.value[4] != formRecord {
		return nil
	}
	return e.value
}

// set stores a value under a hash. A nil value, or one that is too large, removes the hash. The caller holds the lock.
func (s *cacheShard) set(hash uint64, value []byte, limit int64) {
	if s.younger == nil {
		return
	}
	if old, ok := s.younger[hash]; ok {
		s.bytes -= cacheCharge(old)
	}
	size := cacheCharge(value)
	if value == nil || size > limit {
		delete(s.younger, hash)
		delete(s.older, hash)
		return
	}
	if s.bytes+size > limit {
		// The younger generation is full. What nobody has asked for since the last change of
		// generations is forgotten here, with the map older.
		s.older, s.younger, s.bytes = s.younger, make(map[uint64][]byte, min(len(s.younger), cachePresized)), 0
	}
	s.bytes += size
	s.younger[hash] = value
}

func cacheCharge(value []byte) int64 { return int64(len(value) + cacheEntryBytes) }

// close empties the cache for good.
func (c *cache) close() {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		s.younger, s.older, s.digests = nil, nil, digestTable{}
		s.mu.Unlock()
	}
}
