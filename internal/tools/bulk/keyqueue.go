package bulk

import "sync"

// keyQueue serializes the records of each key, in the order in which they were read. The zero value is ready.
type keyQueue struct {
	mu   sync.Mutex
	last map[string]*loadItem // the newest item of each key that is in flight
}

// enqueue adds an item to the queue of its key, unless that queue has an item of the same span. The caller must call
// wait before it stores the item, and release afterwards.
func (q *keyQueue) enqueue(i *loadItem) (ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last == nil {
		q.last = map[string]*loadItem{}
	}

	previous := q.last[i.key]
	if previous != nil && previous.span == i.span {
		return false
	}
	i.previous, q.last[i.key] = previous, i
	i.inFlight.Add(1)
	return true
}

// wait blocks until the earlier items of the same keys are released. It cannot deadlock, because workers receive the
// spans in order, so those items are already in flight.
func (q *keyQueue) wait(items []*loadItem) {
	for _, i := range items {
		if i.previous != nil {
			i.previous.inFlight.Wait()
			i.previous = nil
		}
	}
}

// release lets the next records of the items' keys proceed.
func (q *keyQueue) release(items []*loadItem) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, i := range items {
		if q.last[i.key] == i {
			delete(q.last, i.key)
		}
		i.inFlight.Done()
	}
}
