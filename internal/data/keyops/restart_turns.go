package keyops

import (
	"context"
	"sync"
	"time"

	"cartwheel/ring"
)

// maxRestartsPerKey limits the puts to one key that a node starts again at the same time. They do not
// see each other, so without a limit they would fill the key with siblings again, and most would fail again.
const maxRestartsPerKey = 16

// RestartTurns makes the puts that start again take turns. The zero value is ready for use.
type RestartTurns struct {
	mu     sync.Mutex
	queues map[ring.Key]*restartQueue
}

// restartQueue is as long as the node has requests for the key. Their deadlines shorten it.
type restartQueue struct {
	running chan struct{} // holds a token for each put that has a turn
	users   int           // the puts that have a turn or wait for one
}

// await blocks until the put has a turn, which it must end by calling end. It returns false if ctx ends
// or the deadline passes first.
func (t *RestartTurns) await(ctx context.Context, key ring.Key, deadline time.Time) (end func(), ok bool) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()

	queue := t.join(key)

	select {
	case queue.running <- struct{}{}:
		return func() {
			<-queue.running
			t.leave(key, queue)
		}, true
	case <-ctx.Done():
		t.leave(key, queue)
		return nil, false
	}
}

func (t *RestartTurns) join(key ring.Key) *restartQueue {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.queues == nil {
		t.queues = map[ring.Key]*restartQueue{}
	}

	queue := t.queues[key]
	if queue == nil {
		queue = &restartQueue{running: make(chan struct{}, maxRestartsPerKey)}
		t.queues[key] = queue
	}

	queue.users++
	return queue
}

func (t *RestartTurns) leave(key ring.Key, queue *restartQueue) {
	t.mu.Lock()
	defer t.mu.Unlock()

	queue.users--
	if queue.users == 0 {
		delete(t.queues, key)
	}
}
