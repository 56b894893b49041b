package sim

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"cartwheel/ring"
)

// model is the reference model of a recovery history. It tracks the values that each key must have,
// and the values that must never reappear. Every value is unique. A model is safe for concurrent
// use.
type model struct {
	mu        sync.Mutex
	writes    []*modelWrite              // the writes since the last call of rebase
	base      contents                   // the cluster's contents at the last call of rebase
	replaced  map[string]bool            // values that have definitely been replaced
	ancestors map[string]map[string]bool // for each value, all values that it has replaced
}

// contents maps each live key to its sorted values.
type contents map[ring.Key][]string

// modelWrite is one write or delete in the model.
type modelWrite struct {
	key      ring.Key
	value    string   // "" for a delete
	replaces []string // the values that the client had read

	acknowledged bool
	// revocable is set for a write to a node that runs on an old snapshot and believes that it is
	// the whole cluster. Such a node may reap a tombstone that the other members have never seen.
	revocable bool
}

func newModel() *model {
	return &model{base: contents{}, replaced: map[string]bool{}, ancestors: map[string]map[string]bool{}}
}

// recordWrite adds a write to the model before it is sent. An empty value means a delete.
func (l *model) recordWrite(key ring.Key, value string, replaces []string) *modelWrite {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := &modelWrite{key: key, value: value, replaces: replaces}
	l.writes = append(l.writes, e)
	if value != "" {
		l.ancestors[value] = l.withAncestors(replaces)
	}
	return e
}

// recordAck marks a write as acknowledged. If revocable is set, the values that the write replaced
// may still reappear; see modelWrite.revocable.
func (l *model) recordAck(e *modelWrite, revocable bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.acknowledged, e.revocable = true, revocable
}

// withAncestors returns the given values and all values that they have replaced. The caller must
// hold the mutex.
func (l *model) withAncestors(values []string) map[string]bool {
	all := map[string]bool{}
	for _, v := range values {
		all[v] = true
		maps.Copy(all, l.ancestors[v])
	}
	return all
}

// descendsFrom reports whether each of the older values is among the newer values, or was replaced
// by one of them.
func (l *model) descendsFrom(newer, older []string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	known := l.withAncestors(newer)
	return !slices.ContainsFunc(older, func(v string) bool { return !known[v] })
}

// checkContents compares the cluster's current contents with the model. It returns a message for
// each acknowledged value that is missing, and for each replaced value that has reappeared. It also
// adds the values that acknowledged writes have replaced to l.replaced, for later checks. A write
// whose outcome is unknown may or may not have replaced the values that its client had read.
func (l *model) checkContents(current contents) (problems []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wanted, mayBeReplaced := map[string]ring.Key{}, map[string]bool{}
	for key, values := range l.base {
		for _, v := range values {
			wanted[v] = key
		}
	}
	for _, e := range l.writes {
		replaced := l.withAncestors(e.replaces)
		maps.Copy(mayBeReplaced, replaced)
		if e.acknowledged && !e.revocable {
			maps.Copy(l.replaced, replaced)
		}
		if e.acknowledged && e.value != "" {
			wanted[e.value] = e.key
		}
	}
	for v, key := range wanted {
		if !mayBeReplaced[v] && !slices.Contains(current[key], v) {
			problems = append(problems, fmt.Sprintf("%s/%s: the acknowledged value %q is lost", key.Bucket, key.Key, v))
		}
	}
	for key, values := range current {
		for _, v := range values {
			if l.replaced[v] {
				problems = append(problems, fmt.Sprintf("%s/%s: the replaced value %q was resurrected", key.Bucket, key.Key, v))
			}
		}
	}
	slices.Sort(problems)
	return problems
}

// rebase makes the converged contents of the cluster the model's new starting point, and forgets
// the recorded writes. If afterLoss is set, the model also forgets which values were replaced,
// because the write that replaced a value may have been lost.
func (l *model) rebase(current contents, afterLoss bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.base, l.writes = current, nil; afterLoss {
		clear(l.replaced)
	}
}
