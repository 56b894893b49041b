package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/node"
	"cartwheel/storage"
)

// All durations in this file are simulated.

// slowCluster has five nodes and one partition, so that nodes[0] is the first owner of every key.
type slowCluster struct {
	*nodetest.Env
	nodes      []*nodetest.Node
	commitTime map[string]*atomic.Int64 // by node name
	keys       int
}

func startSlowCluster(env *nodetest.Env) *slowCluster {
	c := &slowCluster{Env: env, commitTime: map[string]*atomic.Int64{}}
	c.nodes = env.InPreferenceOrder(env.StartCluster(5, func(cfg *node.Config) {
		delay := new(atomic.Int64)
		cfg.Partitions, cfg.Durability, c.commitTime[cfg.Name] = 1, storage.OS, delay
		cfg.Storage.Commit = func(commit func() error) error {
			time.Sleep(time.Duration(delay.Load()))
			return commit()
		}
	}), "b", "k")
	c.nodes[0].SetProps(204, "lww", `{"allow_mult":false}`)
	c.nodes[0].SetType(204, "cas", `{"consistent":true}`)
	env.AwaitMetadata(c.nodes)
	env.AwaitSettled(c.nodes...)
	c.setCommitTime(2*time.Millisecond, c.nodes...)
	c.load(time.Second, c.nodes, allCalls)
	return c
}

func (c *slowCluster) setCommitTime(d time.Duration, nodes ...*nodetest.Node) {
	for _, m := range nodes {
		c.commitTime[m.Config.Name].Store(int64(d))
	}
}

var (
	hedgedCalls = []string{"PUT /buckets/b/keys/", "PUT /types/cas/buckets/b/keys/", "GET /buckets/b/keys/", "GET /types/cas/buckets/b/keys/"}
	allCalls    = append([]string{"PUT /buckets/lww/keys/", "POST /buckets/b/counters/"}, hedgedCalls...)
)

// load sends each call through each node every 230 ms, with new keys, and returns the longest latency of each call.
func (c *slowCluster) load(duration time.Duration, via []*nodetest.Node, calls []string) map[string]time.Duration {
	var wg sync.WaitGroup
	var mu sync.Mutex
	longest := map[string]time.Duration{}
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(230 * time.Millisecond) {
		for _, m := range via {
			for _, call := range calls {
				c.keys++
				method, path, _ := strings.Cut(fmt.Sprint(call, c.keys), " ")
				wg.Go(func() {
					start, body, want := time.Now(), "1", 204
					if method == "GET" {
						body, want = "", 404
					}
					if resp, err := m.Request(method, path, body, nodetest.AsText...); err != nil || resp.Status != want {
						c.T.Errorf("%s %s: %v, %v", method, path, resp, err)
					}
					mu.Lock()
					defer mu.Unlock()
					longest[call] = max(longest[call], time.Since(start))
				})
			}
		}
	}
	wg.Wait()
	return longest
}

func (c *slowCluster) wantWithin(limit time.Duration, phase string, longest map[string]time.Duration) {
	c.T.Helper()
	c.T.Logf("%s: %v", phase, longest)
	for call, took := range longest {
		if took > limit {
			c.T.Errorf("%s: %s took %v, want at most %v", phase, call, took, limit)
		}
	}
}

func (c *slowCluster) secondAttempts() (n uint64) {
	for _, m := range c.nodes {
		n += m.Node.Coordinator().Stats().Reforwarded
	}
	return n
}

func TestSlowOwnerIsAvoided(t *testing.T) {
	longtest.Heavy(t)
	cases := map[string]int{"frozen": 1, "stopped for 400 ms of every 500": 16}
	for name, pauses := range longtest.SampleByName(t, cases, "frozen") {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				c := startSlowCluster(env)
				slow := c.nodes[0]
				hearOwners(c.nodes[4]) // This node sends its put at once, whereas the other non-owner pings first.
				var fault sync.WaitGroup
				fault.Go(func() {
					for range pauses {
						env.Net.Pause(slow.Host())
						time.Sleep(8*time.Second/time.Duration(pauses) - 100*time.Millisecond)
						env.Net.Resume(slow.Host())
						time.Sleep(100 * time.Millisecond)
					}
				})
				time.Sleep(time.Millisecond)
				c.wantWithin(70*time.Millisecond, "at the start of the fault", c.load(1, c.nodes[1:], hedgedCalls))
				c.wantWithin(20*time.Millisecond, "during the fault", c.load(7*time.Second, c.nodes[1:], allCalls))
				fault.Wait()
				before := slow.Node.Coordinator().Stats().Coordinated
				env.Await("probes to clear the owner", func() bool {
					c.load(1, c.nodes[4:], allCalls[:1])
					return slow.Node.Coordinator().Stats().Coordinated > before
				})
			})
		})
	}
}

func TestSlowDisks(t *testing.T) {
	longtest.LeaveToCheck(t, "it is slow and concerns only performance")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := startSlowCluster(env)
		c.setCommitTime(300*time.Millisecond, c.nodes[0])
		c.load(time.Second, c.nodes, allCalls)
		before := c.nodes[0].Node.Coordinator().Stats().Forwarded
		if c.nodes[0].Put("k", "v"); c.nodes[0].Node.Coordinator().Stats().Forwarded == before {
			t.Error("the owner with the slow disk has coordinated a put")
		}
		c.wantWithin(20*time.Millisecond, "with one slow disk", c.load(3*time.Second, c.nodes, allCalls))

		c.setCommitTime(300*time.Millisecond, c.nodes...)
		c.load(time.Second, c.nodes, allCalls)
		before = c.secondAttempts()
		if c.load(6*time.Second, c.nodes, allCalls); c.secondAttempts() > before {
			t.Errorf("equally slow disks have caused %d second attempts", c.secondAttempts()-before)
		}
	})
}

func TestEarlySecondAttemptsAreLimited(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	for call, want := range map[string]uint64{"PUT /buckets/b/keys/": 16, "PUT /buckets/lww/keys/": 0, "POST /buckets/b/counters/": 0} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			c := startSlowCluster(env)
			hearOwners(c.nodes[4])
			env.Net.Pause(c.nodes[0].Host())
			time.AfterFunc(400*time.Millisecond, func() { env.Net.Resume(c.nodes[0].Host()) })
			if c.load(1, c.nodes[4:], slices.Repeat([]string{call}, 40)); c.secondAttempts() != want {
				t.Errorf("%s: 40 stalled writes got %d second attempts, want %d", call, c.secondAttempts(), want)
			}
		})
	}
}

// An owner that has only been pinged does not have the write, so any kind of write can move on early.
func TestWritesMoveOnFromAnUnansweredPing(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := startSlowCluster(env)
		hearOwners(c.nodes[4])
		env.Net.Pause(c.nodes[0].Host())
		defer env.Net.Resume(c.nodes[0].Host())
		time.Sleep(20 * time.Millisecond) // An owner that has just been heard gets no ping.

		calls := slices.Repeat([]string{"PUT /buckets/lww/keys/", "POST /buckets/b/counters/"}, 20)
		c.wantWithin(70*time.Millisecond, "at the start of the fault", c.load(1, c.nodes[4:], calls))
		if n := c.secondAttempts(); n > 0 {
			t.Errorf("the writes got %d second attempts", n)
		}
	})
}

// A node wakes up with the first attempt of a write that only another zone knows. Its own zone has a later write.
func TestLateFirstAttemptInAnotherZone(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"a", "b"})
		nodetest.PauseRepair(nodes, true)
		id := []string{"X-Cartwheel-Request-Id", strings.Repeat("1", 32), "Content-Type", "text/plain", "X-Cartwheel-Attempt"}
		env.CutApart(nodes[:3], nodes[3:])
		nodes[3].Want(204, "PUT", staged.V1Key, "first", nodetest.WithHeaders(id, "2")...)
		nodes[1].Want(204, "PUT", staged.V1Key, "later")
		time.Sleep(20 * time.Second) // The calls to the other zone time out.
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		env.Net.Pause(nodes[0].Host())
		time.Sleep(5 * time.Second)
		env.Net.Resume(nodes[0].Host())
		env.AwaitUp(nodes...)
		nodes[0].Want(204, "PUT", staged.V1Key, "first", nodetest.WithHeaders(id, "1")...)
		wantV1Values(t, nodes[0], "first", "later")
	})
}

// Only the memory of the other owners knows the second attempt, because the key has since had too many retries.
func TestLateFirstAttemptAfterManyRetries(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(cfg *node.Config) { cfg.Durability = storage.OS })
		nodes[0].SetProps(204, "b", `{"allow_mult":false}`)
		env.AwaitMetadata(nodes)
		put := func(m *nodetest.Node, id int, attempt string) {
			m.Want(204, "PUT", "/buckets/b/keys/k", fmt.Sprint(id),
				nodetest.WithHeaders(nodetest.AsText, "X-Cartwheel-Request-Id", fmt.Sprintf("%032x", id), "X-Cartwheel-Attempt", attempt)...)
		}
		env.CutApart(nodes[:1], nodes[1:])
		for id := 1; id <= 70; id++ {
			put(nodes[1], id, "2")
		}
		time.Sleep(20 * time.Second) // The calls to the first node time out.
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		put(nodes[0], 1, "1")
		wantV1Values(t, nodes[0], "70")
	})
}

// The owner sends heartbeats, like one that is still receiving the value.
func TestLargePutIsHedgedBesideAHungDisk(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		c := startSlowCluster(env)
		hung := c.nodes[0]

		// The snapshot of a scan stalls the committer behind the hung commit, as a full batch does.
		c.setCommitTime(3*time.Second, hung)
		c.nodes[1].Put("other", "v")
		var scan sync.WaitGroup
		defer scan.Wait()
		scan.Go(func() {
			if err := hung.Store.Scan(storage.Scan{Began: func() {}, Visit: func(storage.Item) bool { return false }}); err != nil {
				t.Error(err)
			}
		})
		time.Sleep(10 * time.Millisecond)
		c.setCommitTime(0, hung)

		before := c.secondAttempts()
		start := time.Now()
		c.nodes[4].Put("k", strings.Repeat("v", 100_000))

		if took, n := time.Since(start), c.secondAttempts()-before; took > 500*time.Millisecond || n != 1 {
			t.Errorf("the put took %v, with %d second attempts", took, n)
		}
	})
}
