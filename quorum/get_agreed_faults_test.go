package quorum

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/ring"
)

// Get records the time that a frozen peer has taken so far, so that later reads prefer the other peer.
func TestGetAgreedLearnsToAvoidAFrozenPeer(t *testing.T) {
	const roundTrip = 100 * time.Microsecond
	for name, read := range map[string]func(*Coordinator, []ring.Key){
		"Get": func(c *Coordinator, keys []ring.Key) {
			for _, key := range keys {
				c.Get(context.Background(), GetRequest{Key: key, Options: strictOptions(3)})
			}
		},
		"GetAgreed": func(c *Coordinator, keys []ring.Key) { c.GetAgreed(context.Background(), keys, strictOptions(3)) },
	} {
		t.Run(name, func(t *testing.T) {
			runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
				self, keys := c.nodes[0], c.seedKeys(8, newObject(1, "v"))
				self.links[1].delay, self.links[2].delay = roundTrip, roundTrip
				for range 50 {
					read(self.coordinator, keys)
				}
				c.makeUnresponsive(c.nodes[1])
				before := self.links[1].calls.Load()
				for range 100 {
					read(self.coordinator, keys)
				}
				if calls := self.links[1].calls.Load() - before; calls == 0 || calls > 10 {
					t.Errorf("100 rounds of reads sent %d calls to the frozen peer", calls)
				}
			})
		})
	}
}

// The ring changes at each of the moments at which GetAgreed loads the view.
func TestGetAgreedLeavesKeysToGetAfterARingChange(t *testing.T) {
	const keyCount = 4
	for loadsBefore := range keyCount + 3 {
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			self, keys, next := c.nodes[0], c.seedKeys(keyCount, newObject(1, "v")), newRing(t, 3, 3)
			var loads atomic.Int32
			self.coordinator.view = func() *View {
				v := self.view()
				if int(loads.Add(1)) > loadsBefore && loadsBefore > 0 {
					v.Ring = next
				}
				return v
			}
			want := max(0, loadsBefore-2) // The first two loads admit the request.
			if loadsBefore == 0 {
				want = keyCount
			}
			if got := countResults(self.coordinator.GetAgreed(t.Context(), keys, strictOptions(3))); got != want {
				t.Errorf("after %d loads: %d results, want %d", loadsBefore, got, want)
			}
		})
	}
}

// The replies arrive after GetAgreed has returned, and must neither block nor leave a request open.
func TestGetAgreedStopsWithItsContext(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		self, keys := c.nodes[0], c.seedKeys(8, newObject(1, "v"))
		self.links[1].delay, self.links[2].delay = time.Second, time.Second
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		start := time.Now()
		if n := countResults(self.coordinator.GetAgreed(ctx, keys, strictOptions(3))); n != 0 || time.Since(start) != time.Millisecond {
			t.Errorf("%d results after %v", n, time.Since(start))
		}
		self.coordinator.Close()
		time.Sleep(2 * time.Second)
	})
}
