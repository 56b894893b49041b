package check

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/check/linearizable"
)

// valueKind is the data type of a workload's values. It determines which writes a read includes.
type valueKind int

const (
	kindSet          valueKind = iota // JSON array of write ids; siblings are merged by union
	kindCounter                       // JSON object of counts by writer; siblings are merged by maximum
	kindRegister                      // one write id; a write replaces the siblings that it has read
	kindTypedCounter                  // the data type counter; each write adds 1
	kindTypedSet                      // the data type set; a write adds its own id, or removes an element
	kindCAS                           // a linearizable key; a write replaces or deletes its value
	kindLock                          // a linearizable key; a write acquires a lease
	kindFeed                          // like kindRegister, but with deletes, and checked against a mirror of the change feed
	kindTrial                         // one write id; a single client writes the key, and then replaces or deletes the value
)

const (
	sessionWorkload = "session"
	feedWorkload    = "feed"
	quorumsWorkload = "quorums"
)

// consistentType is the built-in bucket type for linearizable keys.
const consistentType = "consistent"

// workload defines a pattern of reads and writes on one bucket.
type workload struct {
	name          string
	kind          valueKind
	lastWriteWins bool // whether the bucket has last_write_wins set
	// writesPerKey is the number of writes after which a key is retired and replaced by a new key.
	// It bounds the size of the values and the cost of verifying each read. For a linearizable key,
	// reads count too.
	writesPerKey int
	// longLivedWrites replaces writesPerKey for some keys (see longLivedOneIn). It is 0 if all keys are alike.
	longLivedWrites int
	reads           levelMix
	writes          levelMix
	readShare       float64 // fraction of the operations that only read
	blindShare      float64 // fraction of the writes that have no context
	oldContextShare float64 // fraction of the writes that reuse the context of an earlier read
	removeShare     float64 // fraction of the writes to a typed set that remove an element, or of the writes on a version that delete
}

// rememberedWrites is the number of request ids that a plain key remembers. The retry of an older write may take effect
// again, so a key on which clients retry gets at most this many writes.
const rememberedWrites = 64

// One in longLivedOneIn active keys is long-lived, if its workload sets longLivedWrites. A long-lived key gets more writes than it
// remembers, which tests how nodes drop old request ids. Clients never retry a write to such a key.
const longLivedOneIn = 4

// typedWritesPerKey keeps all requests for a counter or a set among the 256 that its key remembers,
// even if two replicas apply each of them. Every retry must therefore be recognized, no matter how
// many nodes have restarted since its first attempt.
const typedWritesPerKey = 128

// maxTypedRun limits the load phase of a workload on a data type, because a key remembers a request
// for only a day.
const maxTypedRun = 12 * time.Hour

// workloads lists all workloads, in the order in which reports show them.
var workloads = [...]workload{
	{name: "sets", kind: kindSet, writesPerKey: rememberedWrites, reads: mixedReads, writes: mixedWrites, readShare: .25, blindShare: .15},
	{name: "register", kind: kindRegister, writesPerKey: rememberedWrites, longLivedWrites: 500, reads: mixedReads, writes: mixedWrites,
		readShare: .25, blindShare: .15, oldContextShare: .15},
	{name: "counter", kind: kindCounter, writesPerKey: rememberedWrites, longLivedWrites: 1000, reads: mixedReads, writes: mixedWrites,
		readShare: .2},
	// All of these keys are long-lived, because the check of monotonic reads needs writes that no retry completes.
	{name: sessionWorkload, kind: kindRegister, writesPerKey: 500, reads: onlyStrict, writes: onlyStrict, readShare: .5, blindShare: .1},
	{name: "lww", kind: kindSet, lastWriteWins: true, writesPerKey: rememberedWrites, reads: mixedReads, writes: mixedWrites,
		readShare: .25, blindShare: .15},
	{name: "typed-counter", kind: kindTypedCounter, writesPerKey: typedWritesPerKey, reads: mixedReads, writes: mixedWrites, readShare: .2},
	{name: "typed-set", kind: kindTypedSet, writesPerKey: typedWritesPerKey, reads: mixedReads, writes: mixedWrites, readShare: .2, removeShare: .35},
	{name: "cas", kind: kindCAS, writesPerKey: linearizable.MaxOperationsPerKey, reads: onlyLinearizable, writes: onlyLinearizable,
		readShare: .3, blindShare: .2, removeShare: .15},
	{name: "lock", kind: kindLock, writesPerKey: linearizable.MaxOperationsPerKey, writes: onlyLinearizable},
	// A later write would hide a missed event, so each key gets only a few writes.
	{name: feedWorkload, kind: kindFeed, writesPerKey: 6, reads: mixedReads, writes: mixedWrites, blindShare: .2, removeShare: .4},
	{name: quorumsWorkload, kind: kindTrial},
}

// Workloads returns the names of the workloads on plain objects, which run by default.
func Workloads() []string {
	return workloadNames(func(w *workload) bool { return w.bucketType() == "" && w.kind != kindFeed && w.kind != kindTrial })
}

// TypedWorkloads returns the names of the workloads on data types. They do not run by default,
// because they need a cluster that supports data types, and may create bucket types.
func TypedWorkloads() []string { return workloadNames((*workload).isTyped) }

// LinearizableWorkloads returns the names of the workloads on linearizable keys. They do not run by
// default, because they create a consistent bucket type, which cannot be removed.
func LinearizableWorkloads() []string { return workloadNames((*workload).isLinearizable) }

func workloadNames(wanted func(*workload) bool) (names []string) {
	for _, w := range workloads {
		if wanted(&w) {
			names = append(names, w.name)
		}
	}
	return names
}

func (w *workload) isTyped() bool { return w.dataType() != "" }

func (w *workload) isLinearizable() bool { return w.kind == kindCAS || w.kind == kindLock }

// dataType returns the data type of the workload's keys, or "" for plain objects.
func (w *workload) dataType() string {
	switch w.kind {
	case kindTypedCounter:
		return "counter"
	case kindTypedSet:
		return "set"
	}
	return ""
}

// bucketType returns the built-in bucket type of the workload, or "" for plain objects.
func (w *workload) bucketType() string {
	if w.isLinearizable() {
		return consistentType
	}
	if !w.isTyped() {
		return ""
	}
	return w.dataType() + "s"
}

// findWorkload returns the named workload, or nil if there is none.
func findWorkload(name string) *workload {
	if i := workloadIndex(name); i >= 0 {
		return &workloads[i]
	}
	return nil
}

// workloadIndex returns the index of the named workload, or -1 if there is none.
func workloadIndex(name string) int {
	return slices.IndexFunc(workloads[:], func(w workload) bool { return w.name == name })
}

func (a keyName) compare(b keyName) int {
	return cmp.Or(workloadIndex(a.workload)-workloadIndex(b.workload), strings.Compare(a.key, b.key))
}

// These are the consistency levels of operations.
const (
	levelWeak    = "weak"    // r=1 or w=1
	levelDefault = "default" // the bucket's defaults
	levelStrict  = "strict"  // pr=quorum with read_repair=before, or pw=quorum
	levelOwners  = "owners"  // a quorum with sloppy_quorum=false
	levelFinal   = "final"   // all owners
	levelAll     = "all"     // all owners, in the quiet phase of the workload quorums

	levelLinearizable = client.ConsistencyLinearizable
)

// levelMix gives the percentage of operations at each consistency level. The remaining operations
// use levelDefault.
type levelMix struct{ weak, strict, owners, linearizable int }

var (
	mixedReads  = levelMix{weak: 20, strict: 25, owners: 15}
	mixedWrites = levelMix{weak: 10, strict: 25, owners: 15} // weak writes need Config.Weak
	onlyStrict  = levelMix{strict: 100}

	onlyLinearizable = levelMix{linearizable: 100}
)

// pickLevel returns a random consistency level, chosen according to the percentages in m.
func (m levelMix) pickLevel(r *rand.Rand) string {
	switch n := r.IntN(100); {
	case n < m.weak:
		return levelWeak
	case n < m.weak+m.strict:
		return levelStrict
	case n < m.weak+m.strict+m.owners:
		return levelOwners
	case n < m.weak+m.strict+m.owners+m.linearizable:
		return levelLinearizable
	}
	return levelDefault
}

const quorum = "quorum"

// readQuorum returns the request options for a read at the given consistency level.
func readQuorum(level string, timeout time.Duration) client.Quorum {
	q := client.Quorum{Timeout: timeout}
	switch level {
	case levelWeak:
		q.R = "1"
	case levelStrict:
		q.R, q.PR, q.ReadRepair = quorum, quorum, "before"
	case levelOwners:
		q.R, q.SloppyQuorum = quorum, "false"
	case levelLinearizable:
		q.Consistency = level
	case levelFinal, levelAll:
		q.R, q.PR, q.SloppyQuorum, q.ReadRepair = "all", "all", "false", "before"
	}
	return q
}

// writeQuorum returns the request options for a write at the given consistency level.
func writeQuorum(level string, timeout time.Duration) client.Quorum {
	q := client.Quorum{Timeout: timeout}
	switch level {
	case levelWeak:
		q.W = "1"
	case levelStrict:
		q.W, q.PW = quorum, quorum
	case levelOwners:
		q.W, q.SloppyQuorum = quorum, "false"
	case levelAll:
		q.W, q.SloppyQuorum = "all", "false"
	}
	return q
}

// bucketProperties returns the properties that the workload's bucket needs.
func (w *workload) bucketProperties() map[string]any {
	if w.isLinearizable() {
		return map[string]any{"consistent": true}
	}
	if w.isTyped() {
		return map[string]any{"datatype": w.dataType()}
	}
	if w.kind == kindFeed {
		return map[string]any{"allow_mult": true, "last_write_wins": false, "changes": "1h"}
	}
	if w.lastWriteWins {
		return map[string]any{"last_write_wins": true}
	}
	return map[string]any{"allow_mult": true, "last_write_wins": false}
}

const retiredReadOneIn = 5 // one in this many reads goes to a retired key

// keyPool chooses the keys for the operations of one workload. It retires a key after limit writes,
// and replaces it with a new key. It is safe for concurrent use.
type keyPool struct {
	mu             sync.Mutex
	limit          int
	longLivedLimit int // replaces limit for long-lived keys; 0 if all keys are alike
	slots          []keySlot
	// hot is the number of slots that get half of the operations, so that clients conflict.
	hot     int
	retired []string
}

// keySlot holds one active key. Its generation increases when the key is retired.
type keySlot struct{ generation, writes int }

// newKeyPool returns a pool of cfg.Keys keys, each of which is replaced by a new key after the
// workload's number of writes.
func newKeyPool(cfg Config, w *workload) *keyPool {
	return &keyPool{limit: w.writesPerKey, longLivedLimit: w.longLivedWrites, slots: make([]keySlot, cfg.Keys), hot: min(cfg.HotKeys, cfg.Keys)}
}

// writeLimit returns the number of writes after which a key of the slot is retired. The long-lived keys start at the
// second slot, so that a pool of one key has retries, and a pool of two keys has both kinds of keys.
func (k *keyPool) writeLimit(slot int) int {
	if k.longLivedLimit > 0 && slot%longLivedOneIn == 1 {
		return k.longLivedLimit
	}
	return k.limit
}

// remembersAllWrites reports whether each plain key of the slot is retired before it can forget a request id.
func (k *keyPool) remembersAllWrites(slot int) bool { return k.writeLimit(slot) <= rememberedWrites }

// pickKey returns a random key and the index of its slot in the pool. About half of the choices are
// limited to the hot keys. If write is true, it counts a write, and at the writeLimit it retires
// the key: the slot gets a new key, and the old key is only read. If write is false, it sometimes
// returns a retired key, with slot -1.
func (k *keyPool) pickKey(r *rand.Rand, write bool) (key string, slot int) {
	slot = k.pickSlot(r)
	old := r.IntN(retiredReadOneIn) == 0
	choice := r.Float64()
	k.mu.Lock()
	defer k.mu.Unlock()
	if !write && old && len(k.retired) > 0 {
		return k.retired[int(choice*float64(len(k.retired)))], -1
	}
	s := &k.slots[slot]
	key = formatKey(slot, s.generation)
	if write {
		if s.writes++; s.writes >= k.writeLimit(slot) {
			k.retired = append(k.retired, key)
			s.generation++
			s.writes = 0
		}
	}
	return key, slot
}

// reserveKey returns a random key for n operations. A key that has no room for them is retired
// first, and is not used again.
func (k *keyPool) reserveKey(r *rand.Rand, n int) string {
	slot := k.pickSlot(r)
	k.mu.Lock()
	defer k.mu.Unlock()
	s := &k.slots[slot]
	if s.writes += n; s.writes > k.limit {
		s.generation, s.writes = s.generation+1, n
	}
	return formatKey(slot, s.generation)
}

// pickSlot returns a random slot. Half of the choices are limited to the hot keys.
func (k *keyPool) pickSlot(r *rand.Rand) int {
	slot := r.IntN(len(k.slots))
	if r.IntN(2) == 0 {
		slot = r.IntN(k.hot)
	}
	return slot
}

// formatKey returns a key name such as "k07-2". generation is the number of keys that the slot has
// already retired.
func formatKey(slot, generation int) string { return fmt.Sprintf("k%02d-%d", slot, generation) }
