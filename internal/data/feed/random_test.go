package feed

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage"
)

// Clients stall and resume at random while reads fail and one member comes and goes. Each write reaches only two members.
func TestClientsEndWithTheLastVersions(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		seed := longtest.Seed(t)
		start, written := c.cursorOfNow(), versions{}
		ctx, stop := context.WithCancel(t.Context())
		var clients sync.WaitGroup
		mirrors := make([]versions, 8)
		for i := range mirrors {
			mirrors[i] = versions{}
			clients.Go(func() { c.followAtRandom(ctx, rand.New(rand.NewPCG(seed, uint64(i+1))), start, mirrors[i]) })
		}
		random := rand.New(rand.NewPCG(seed, 0))
		randomKey := func() string { return fmt.Sprint(random.IntN(60)) }
		for range 100 {
			switch random.IntN(20) {
			case 0, 1:
				c.failReadsOf(randomKey())
			case 2:
				c.nodes[2].isDown.Store(random.IntN(2) == 0)
			}
			key := randomKey()
			written[key]++
			c.merge(storage.Merge{Key: c.storageKey(testScope.Bucket, key), Object: object(written[key], 30_000)}, random.Perm(3)[:2]...)
			time.Sleep(time.Duration(random.IntN(30)) * time.Millisecond)
		}
		c.failReadsOf("")
		c.nodes[2].isDown.Store(false)
		time.Sleep(20 * time.Second)
		stop()
		clients.Wait()
		for i, mirror := range mirrors {
			if !maps.Equal(mirror, written) {
				t.Errorf("client %d has the versions %v, want %v", i, mirror, written)
			}
		}
	})
}

// followAtRandom follows the bucket until ctx is done. It copies events to mirror only when it gets their cursor, and now and
// then drops an update and resumes at its last cursor.
func (c *testCluster) followAtRandom(ctx context.Context, random *rand.Rand, cursor string, mirror versions) {
	for ctx.Err() == nil {
		w, err := c.tryWatch(Options{Since: cursor})
		if err != nil {
			c.t.Errorf("resume: %v", err)
			return
		}
		for err = w.apply(ctx); err == nil && random.IntN(8) > 0; err = w.apply(ctx) {
			if w.cursor != "" {
				maps.Copy(mirror, w.mirror)
				cursor, w.cursor = w.cursor, ""
			}
			if random.IntN(10) == 0 {
				time.Sleep(time.Duration(random.IntN(800)) * time.Millisecond)
			}
		}
		if w.Close(); err != nil && !errors.Is(err, context.Canceled) {
			c.t.Errorf("follow: %v", err)
			return
		}
	}
}
