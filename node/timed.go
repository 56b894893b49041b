package node

import (
	"context"
	"time"

	"cartwheel/internal/repair/throttle"
	"cartwheel/quorum"
)

// timed is the coordinator for clients' requests. It tells the throttle how long they wait, and repair goes slower when
// that is long.
type timed struct {
	*quorum.Coordinator
	throttle *throttle.Throttle
}

func (t timed) Get(ctx context.Context, r quorum.GetRequest) (quorum.GetResult, error) {
	defer t.count(time.Now())
	return t.Coordinator.Get(ctx, r)
}

func (t timed) Put(ctx context.Context, r quorum.PutRequest) (quorum.PutResult, error) {
	defer t.count(time.Now())
	return t.Coordinator.Put(ctx, r)
}

func (t timed) Delete(ctx context.Context, r quorum.DeleteRequest) (quorum.DeleteResult, error) {
	defer t.count(time.Now())
	return t.Coordinator.Delete(ctx, r)
}

func (t timed) count(since time.Time) { t.throttle.Foreground(time.Since(since)) }
