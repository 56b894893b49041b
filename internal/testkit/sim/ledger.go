package sim

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"cartwheel/ring"
)

// ledger is the model of a recovery history: the values that each key must have, and the values that
// it must never have again. Every value is unique. The ledger is safe for concurrent use.
type ledger struct {
	mu      sync.Mutex
	entries []*entry                   // since the last call of rebase
	base    contents                   // what the cluster had at that call
	dead    map[string]bool            // values that were replaced for good
	parents map[string]map[string]bool // by value: the values that its writer had read
}

// contents lists the values of each key that has any, sorted.
type contents map[ring.Key][]string

// entry is one write or delete.
type entry struct {
	key   ring.Key
	value string   // "" for a delete
	read  []string // the values that it replaces

	acknowledged bool
	// revocable is set for a write to an old copy that takes itself for the whole cluster. Such a node
	// may reap a tombstone that the other members have never seen.
	revocable bool
}

func newLedger() *ledger {
	return &ledger{base: contents{}, dead: map[string]bool{}, parents: map[string]map[string]bool{}}
}

// begin records a write before it is sent.
func (l *ledger) begin(key ring.Key, value string, read []string) *entry {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &entry{key: key, value: value, read: read}
	l.entries = append(l.entries, e)
	if value != "" {
		l.parents[value] = l.withAncestors(read)
	}
	return e
}

func (l *ledger) acknowledge(e *entry, revocable bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.acknowledged, e.revocable = true, revocable
}

// withAncestors returns the values, and all values that they have replaced.
func (l *ledger) withAncestors(values []string) map[string]bool {
	all := map[string]bool{}
	for _, v := range values {
		all[v] = true
		maps.Copy(all, l.parents[v])
	}
	return all
}

// descends reports whether each of the older values is one of the newer ones, or was replaced by one.
func (l *ledger) descends(newer, older []string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.withAncestors(newer)
	return !slices.ContainsFunc(older, func(v string) bool { return !known[v] })
}

// check returns the acknowledged values that are missing from now, and the replaced values that are in it.
// A write whose outcome is unknown may or may not have replaced what its client had read.
func (l *ledger) check(now contents) (problems []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wanted, mayBeReplaced := map[string]ring.Key{}, map[string]bool{}
	for key, values := range l.base {
		for _, v := range values {
			wanted[v] = key
		}
	}
	for _, e := range l.entries {
		replaced := l.withAncestors(e.read)
		maps.Copy(mayBeReplaced, replaced)
		if e.acknowledged && !e.revocable {
			maps.Copy(l.dead, replaced)
		}
		if e.acknowledged && e.value != "" {
			wanted[e.value] = e.key
		}
	}
	for v, key := range wanted {
		if !mayBeReplaced[v] && !slices.Contains(now[key], v) {
			problems = append(problems, fmt.Sprintf("%s/%s: the acknowledged value %q is lost", key.Bucket, key.Key, v))
		}
	}
	for key, values := range now {
		for _, v := range values {
			if l.dead[v] {
				problems = append(problems, fmt.Sprintf("%s/%s: the replaced value %q is back", key.Bucket, key.Key, v))
			}
		}
	}
	slices.Sort(problems)
	return problems
}

// rebase takes the converged contents of the cluster as the new starting point. After a loss, the
// write that replaced a value may be gone, so the ledger forgets which values were replaced.
func (l *ledger) rebase(now contents, afterLoss bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.base, l.entries = now, nil; afterLoss {
		clear(l.dead)
	}
}
