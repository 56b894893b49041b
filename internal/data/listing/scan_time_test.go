package listing

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// In a list of buckets, owners and fallbacks filter the expired values themselves, so both need the coordinator's time.
func TestBucketListUsesCoordinatorsClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 8, 3)
		c.useStates = true
		c.put(ring.Key{Bucket: "owned", Key: "k"}, 3, true)
		name := ring.Key{Bucket: "hinted", Key: "k"}.Name()
		preference := c.ring.Preference(c.ring.Partition(name))
		c.hint(preference[3], preference[0], record{name: name, live: true})
		expireEarly := func(s *fakeStore) { s.expiry, s.skew = time.Now().Add(time.Hour), 2*time.Hour }
		for _, m := range c.members {
			expireEarly(m.store)
			for _, hints := range m.hints {
				expireEarly(hints)
			}
		}
		l := c.newCoordinator()
		defer l.Close()
		if n, err := l.Count(t.Context(), Query{}); n != 2 || err != nil {
			t.Errorf("the count is %d with the error %v, want 2", n, err)
		}
	})
}

// A member before version 0.6.1 rejects a request with a scan time. It must not get such a request once gossip has
// reported its version. Until then, other owners must take over its partitions.
func TestListWithMemberThatRejectsScanTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, older = 50, 1
		for _, isKnown := range []bool{true, false} {
			c := newCluster(t, 6, 32, 3)
			c.useStates = true
			for i := range keys {
				c.put(ring.Key{Bucket: "b", Key: fmt.Sprint(i)}, 3, true)
			}
			wasRejected := false
			c.intercept = func(_ context.Context, member int, q request) error {
				if member != older || q.scanTime == 0 {
					return nil
				}
				c.mu.Lock()
				defer c.mu.Unlock()
				wasRejected = true
				return ErrMalformed
			}
			l := c.newCoordinator()
			defer l.Close()
			l.cfg.View = func() *cluster.View {
				v := c.view()
				if isKnown {
					v.Unsupported = 1 << cluster.CapScanTime
				}
				return v
			}
			if n, err := l.Count(t.Context(), Query{Bucket: "b"}); n != keys || err != nil || wasRejected == isKnown {
				t.Errorf("version known: %t, request rejected: %t; the count is %d with the error %v, want %d", isKnown, wasRejected, n, err, keys)
			}
		}
	})
}
