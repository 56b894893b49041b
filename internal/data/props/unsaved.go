package props

import (
	"sync"
	"sync/atomic"
)

// unsavedChanges holds the changes that a table has received from other nodes, until the table has
// saved them. That takes long on a disk that hangs, fails or is full. There is at most one state for
// each entry of the document.
type unsavedChanges struct {
	mayExist atomic.Bool // lets requests skip mu

	mu     sync.Mutex // never held during I/O
	states map[bucketKey]state
	base   *Set // the saved Set from which latest was computed, or nil
	latest *Set
}

// add remembers the received states that saved lacks.
func (u *unsavedChanges) add(saved *Set, received map[bucketKey]state) {
	u.mu.Lock()
	defer u.mu.Unlock()

	for k, st := range received {
		if saved.includes(k, st) {
			continue
		}
		if u.states == nil {
			u.states = make(map[bucketKey]state)
		}

		u.states[k], _ = u.states[k].merge(st)
		u.base = nil
		u.mayExist.Store(true)
	}
}

// includes reports whether a merge of st would leave the entry k unchanged.
func (s *Set) includes(k bucketKey, st state) bool {
	e := s.entry(k)
	if e == nil {
		return false
	}

	_, differs := e.state.merge(st)
	return !differs
}

// Latest returns the current Set together with the changes that Merge has received but not saved. It
// never waits for the disk. A restart forgets those changes, so a node must not announce them or
// confirm them to another node.
func (t *Table) Latest() *Set {
	u := &t.unsaved
	if !u.mayExist.Load() {
		return t.Set()
	}

	u.mu.Lock()
	defer u.mu.Unlock()

	saved := t.Set()
	if saved != u.base {
		u.base = saved
		u.latest, _ = saved.merge(u.states)
	}

	isAllSaved := u.latest == saved
	if isAllSaved {
		u.states = nil
		u.mayExist.Store(false)
	}
	return u.latest
}
