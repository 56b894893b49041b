package quorum

import (
	"context"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// explainTimeout is how long Explain waits for an owner.
const explainTimeout = 5 * time.Second

// OwnerReplica is the result of reading a key from one owner. Object is zero if the owner does not
// have the key, and Err is set if the read failed.
type OwnerReplica struct {
	Member int // index into the ring's members
	Object vclock.Object
	Err    error
}

// Explain reads the full object from every owner of a key in a bucket with n_val n, and returns the
// results in the order of the preference list. It performs no read repair and waits for at most 5
// s. The objects are shared and must not be modified. The failure of an individual owner is
// reported in its OwnerReplica and not as the error.
func (c *Coordinator) Explain(ctx context.Context, key ring.Key, n int) ([]OwnerReplica, error) {
	var rt route
	err := errRingChanged
	for err == errRingChanged {
		if rt, err = c.routeFor(key, n); err == nil {
			err = c.startRequest(&rt) // count as a request, so that Close waits
		}
	}
	if err != nil {
		return nil, err
	}
	defer c.finishRequest(&rt)
	defer c.markResponded()
	type reply struct {
		at int
		ReadReply
	}
	replies := make(chan reply, len(rt.owners)) // buffered, so that late replies never block
	for i, member := range rt.owners {
		if rt.isForceRemoved(member) {
			replies <- reply{i, ReadReply{Err: errForceRemoved}}
			continue
		}
		rt.view.Replicas[member].Read(Read{Target: rt.target, Budget: explainTimeout, Done: func(r ReadReply) {
			replies <- reply{i, r}
		}})
	}
	// This loop terminates, because every call replies within its timeout.
	replicas := make([]OwnerReplica, len(rt.owners))
	for range replicas {
		select {
		case r := <-replies:
			replicas[r.at] = OwnerReplica{Member: rt.owners[r.at], Object: r.Object, Err: r.Err}
		case <-ctx.Done():
			return nil, contextError(ctx)
		case <-c.stop:
			return nil, ErrClosed
		}
	}
	return replicas, nil
}
