package keyops

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/quorum"
)

// crowdedKey refuses every write that starts at the time fullAt. Each write takes 300 ms.
type crowdedKey struct {
	Coordinator
	fullAt time.Time

	mu                   sync.Mutex
	running, mostRunning int
	timely, late         int
}

func (k *crowdedKey) Put(ctx context.Context, _ quorum.PutRequest) (quorum.PutResult, error) {
	const writeTime = 300 * time.Millisecond

	if time.Now().Equal(k.fullAt) {
		time.Sleep(writeTime)
		return quorum.PutResult{}, &quorum.RefusedError{Reason: quorum.TooManySiblings}
	}

	k.mu.Lock()
	k.running++
	k.mostRunning = max(k.mostRunning, k.running)
	if sender.DelayOf(ctx).MayBeLate {
		k.late++
	} else {
		k.timely++
	}
	k.mu.Unlock()

	time.Sleep(writeTime)

	k.mu.Lock()
	defer k.mu.Unlock()
	k.running--
	return quorum.PutResult{}, nil
}

// Three groups of puts get their turns after 300, 600 and 900 ms. The fourth group reaches its timeout.
func TestPutsThatStartAgainTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "default")
		key := &crowdedKey{Coordinator: f, fullAt: time.Now()}
		f.config.Coordinator = key

		var puts sync.WaitGroup
		refusals := make(chan error, 4*maxRestartsPerKey)
		for range cap(refusals) {
			op := f.op(Put, "1")
			op.Replace = true
			op.Options.Timeout = time.Second

			puts.Go(func() {
				switch err := op.Run(t.Context()); {
				case isSiblingLimit(err):
					refusals <- err
				case err != nil:
					t.Error(err)
				}
			})
		}
		puts.Wait()

		if key.mostRunning != maxRestartsPerKey || len(refusals) != maxRestartsPerKey {
			t.Errorf("%d puts ran at once, and %d were refused; want %d of each", key.mostRunning, len(refusals), maxRestartsPerKey)
		}
		if key.timely != maxRestartsPerKey || key.late != 2*maxRestartsPerKey {
			t.Errorf("%d puts counted as timely, and %d as late", key.timely, key.late)
		}
		if len(f.config.Restarts.queues) > 0 {
			t.Error("the key still has a queue")
		}
	})
}
