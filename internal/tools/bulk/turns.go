package bulk

import "sync"

// turns let records of one key be stored one after the other, in the order in which they took their
// turns. It holds one channel for each key under way.
type turns struct {
	mu   sync.Mutex
	last map[string]chan struct{} // closed when the last turn of the key has ended
}

// turn is one record's. The zero turn waits for nothing.
type turn struct{ before, done chan struct{} }

func newTurns() *turns { return &turns{last: map[string]chan struct{}{}} }

// begin returns the next turn for a key. The caller must await it, and end it.
func (t *turns) begin(key string) turn {
	t.mu.Lock()
	defer t.mu.Unlock()
	mine := turn{before: t.last[key], done: make(chan struct{})}
	t.last[key] = mine.done
	return mine
}

// await returns when the turn before has ended. Turns are handed out in order, so the one before is under way.
func (t turn) await() {
	if t.before != nil {
		<-t.before
	}
}

func (t *turns) end(key string, mine turn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last[key] == mine.done {
		delete(t.last, key)
	}
	close(mine.done)
}
