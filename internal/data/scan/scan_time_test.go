package scan

import (
	"testing"
	"testing/synctest"
	"time"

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
