package bulk

import "sync"

// keyQueue serializes the records of each key, in the order in which they were enqueued. It holds
// one channel for each key that is in flight.
type keyQueue struct {
	mu   sync.Mutex
	last map[string]chan struct{} // by key; closed when the key's newest ticket is released
}

// ticket is the place of one record in a keyQueue. The zero ticket does not wait.
type ticket struct{ previous, done chan struct{} }

func newKeyQueue() *keyQueue { return &keyQueue{last: map[string]chan struct{}{}} }

// enqueue adds a record to the queue of its key, so that records with the same key are stored in
// file order. The caller must call wait on the returned ticket before it stores the record, and
// release afterwards.
func (t *keyQueue) enqueue(key string) ticket {
	t.mu.Lock()
	defer t.mu.Unlock()
	tk := ticket{previous: t.last[key], done: make(chan struct{})}
	t.last[key] = tk.done
	return tk
}

// wait blocks until the previous ticket of the key is released. It cannot deadlock, because workers
// receive records in ticket order, so the previous record is already in flight.
func (t ticket) wait() {
	if t.previous != nil {
		<-t.previous
	}
}

// release lets the next record of the key proceed.
func (t *keyQueue) release(key string, tk ticket) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last[key] == tk.done {
		delete(t.last, key)
	}
	close(tk.done)
}
