package clustertest

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// spreadOut sets the round trip between all nodes, and lets the nodes measure it.
func spreadOut(env *nodetest.Env, nodes []*nodetest.Node, roundTrip time.Duration) {
	for i := range nodes {
		setDistance(env, nodes[:i], nodes[i:i+1], roundTrip)
	}
	time.Sleep(learningTime)
}

// timeUntilFallback runs a request, and returns when its coordinator has first called a fallback node.
func timeUntilFallback(m *nodetest.Node, request func()) (elapsed time.Duration) {
	calls := func() uint64 {
		stats := m.Coordinator().Stats()
		return stats.FallbackReads + stats.HintsSent
	}
	before := calls()

	var watcher sync.WaitGroup
	watcher.Go(func() {
		for ; calls() == before && elapsed < time.Second; elapsed += time.Millisecond {
			time.Sleep(time.Millisecond)
		}
	})
	request()
	watcher.Wait()
	return elapsed
}

func TestFrozenOwnerIsReplacedWhenItsReplyIsOverdue(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 4)
		frozen := nodes[2].Host()
		nodes[0].Put("k?w=3", "v")

		for _, roundTrip := range []time.Duration{supportedRoundTrip, 100 * time.Millisecond, time.Millisecond} {
			setDistance(env, nodes[:1], nodes[2:3], roundTrip)

			for name, request := range map[string]func(){
				"read":  func() { nodes[0].Get("k?r=3", "v") },
				"write": func() { nodes[0].Put("other?w=3", "v") },
			} {
				time.Sleep(2 * learningTime)

				// An earlier pause must not count as distance.
				env.Net.Pause(frozen)
				time.AfterFunc(roundTrip+450*time.Millisecond, func() { env.Net.Resume(frozen) })
				nodes[0].Get("k?r=3", "v")
				time.Sleep(2 * roundTrip)

				env.Net.Pause(frozen)
				time.Sleep(roundTrip / 2) // A message that is still on its way would be a sign of life.
				extra := timeUntilFallback(nodes[0], request) - roundTrip
				env.Net.Resume(frozen)
				if extra < 250*time.Millisecond || extra > 255*time.Millisecond {
					t.Errorf("a %s asked a fallback node %v after the round trip of %v, want 250 ms", name, extra, roundTrip)
				}
			}
		}
	})
}

func TestShortTimeoutDoesNotReplaceDistantOwner(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 4)
		setDistance(env, nodes[:1], nodes[1:3], supportedRoundTrip)
		time.Sleep(learningTime)

		nodetest.WantContains(t, nodes[0].Want(204, "PUT", "/buckets/b/keys/k?timeout=600", "v", nodetest.AsText...), "fallbacks=0")
		nodetest.WantContains(t, nodes[0].Want(200, "GET", keys+"k?timeout=600", ""), "fallbacks=0")
		nodes[0].Want(http.StatusServiceUnavailable, "GET", keys+"k?timeout=300", "")
	})
}

func TestLinkWithOnlyLongPollsIsMeasured(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 4)
		for _, bucket := range nodetest.NumberedKeys("watched", 5) {
			nodes[3].OpenFeed("POST", "/v1/buckets/"+bucket+"/changes")
			time.Sleep(time.Second)
		}
		time.Sleep(learningTime)
		spreadOut(env, nodes, supportedRoundTrip)

		for _, m := range nodes[:3] {
			if got := nodes[3].View().RoundTripTo(nodes[3].RingIndexOf(m)); got != supportedRoundTrip {
				t.Errorf("the round trip to %s is %v, want %v", m.Config.Name, got, supportedRoundTrip)
			}
		}
	})
}

func TestDistantOwnerGetsForwardedWriteOnce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const set = "/v1/types/sets/buckets/b/datatypes/k"
		nodes := startInOrder(env, 4)
		nodes[0].Want(204, "POST", set, `{"add":"a"}`, nodetest.AsJSON...)
		spreadOut(env, nodes, supportedRoundTrip)

		nodes[3].Want(204, "POST", set+"?timeout=4000", `{"remove":"a"}`, nodetest.AsJSON...)
		nodes[3].Put("k?timeout=2400", "v")

		if stats := nodes[3].Coordinator().Stats(); stats.Forwarded != 2 {
			t.Errorf("two writes were forwarded %d times", stats.Forwarded)
		}
	})
}

func TestBusyLinearizableKeyAtDistance(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const key = "/v1/types/consistent/buckets/b/keys/k?timeout=15000"
		nodes := startInOrder(env, 4)
		nodes[0].Want(204, "PUT", key, "v", nodetest.AsText...)
		spreadOut(env, nodes, supportedRoundTrip)

		var clients sync.WaitGroup
		for _, m := range nodes {
			clients.Go(func() {
				for range 20 {
					m.Want(204, "PUT", key, "v", nodetest.AsText...)
				}
			})
		}
		clients.Wait()
	})
}

// The first writes create the built-in types, and the requests at other nodes must wait for that.
func TestFirstUseOfBuiltInTypesAtDistance(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 4)
		spreadOut(env, nodes, supportedRoundTrip)

		var requests sync.WaitGroup
		for i, key := range nodetest.NumberedKeys("k", 16) {
			m := nodes[i%len(nodes)]
			requests.Go(func() { m.Want(204, "POST", "/v1/types/counters/buckets/b/datatypes/"+key, "1", nodetest.AsJSON...) })
			requests.Go(func() {
				resp := m.WriteIdempotent(204, "PUT", "/v1/types/consistent/buckets/b/keys/"+key+"?ttl=1h", "v", key)
				nodetest.WantContains(t, resp, "expires=")
			})
			time.Sleep(supportedRoundTrip)
		}
		requests.Wait()
	})
}
