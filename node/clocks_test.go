package node_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// clockReadTime is long enough for the nodes to read each other's clocks after a start or a step.
const clockReadTime = 3 * time.Second

// runWithClocks runs a test on a cluster whose nodes have read each other's adjustable clocks.
func runWithClocks(t *testing.T, size int, test func(*testing.T, []*nodetest.Node, nodetest.ClockOffsets)) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		nodes := env.StartCluster(size, clocks.Attach, nodetest.FastReaping)
		time.Sleep(clockReadTime)
		test(t, nodes, clocks)
	})
}

// wantTimestamp writes a new key, and checks how far its Last-Modified is ahead of the true time.
func wantTimestamp(t *testing.T, m *nodetest.Node, key string, ahead time.Duration) {
	t.Helper()
	resp := m.Want(http.StatusOK, "PUT", "/buckets/b/keys/"+key+"?returnbody=true", "v", nodetest.AsText...)
	modified, err := http.ParseTime(resp.Header.Get("Last-Modified"))
	nodetest.Must(t, err)

	if got := time.Until(modified).Round(time.Hour); got != ahead {
		t.Errorf("the timestamp of %q is ahead by %v, want %v", key, got, ahead)
	}
}

func TestCorrectedClockAppliesToTheNextWrite(t *testing.T) {
	for name, otherClocks := range map[string][]time.Duration{
		"single node":     nil,
		"two nodes":       {0},
		"one peer ahead":  {0, 8 * time.Hour},
		"one peer behind": {0, -8 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			runWithClocks(t, 1+len(otherClocks), func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
				m := nodes[0]
				for i, offset := range otherClocks {
					clocks.Set(offset, nodes[1+i])
				}
				clocks.Set(8*time.Hour, m)
				time.Sleep(clockReadTime)
				wantTimestamp(t, m, "during", 8*time.Hour)

				clocks.Set(0, m)
				wantTimestamp(t, m, "after", 0)

				time.Sleep(time.Second)
				nodetest.WantContains(t, m.Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"kept":1,"partial":true`)
				m.Want(http.StatusNotFound, "GET", "/buckets/b/keys/after", "")
				m.Get("during", "v")

				// The manual recommends this drop for the keys from the wrong period.
				m.Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b&before=2100-01-01T00:00:00Z", "")
				m.Want(http.StatusNotFound, "GET", "/buckets/b/keys/during", "")
			})
		})
	}
}

func TestTimestampsIgnoreAClockThatWronglyStepsBack(t *testing.T) {
	runWithClocks(t, 3, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
		m := nodes[0]
		m.Put("reaped", "v")
		m.Delete("reaped")
		m.Env.AwaitReaped(nodes, "reaped")

		clocks.Set(-8*time.Hour, nodes...)
		time.Sleep(clockReadTime)
		wantTimestamp(t, m, "behind-the-reap-epoch", 0)

		clocks.Set(8*time.Hour, nodes...)
		time.Sleep(clockReadTime)
		wantTimestamp(t, m, "hours-later", 8*time.Hour)

		clocks.Set(time.Hour, m)
		wantTimestamp(t, m, "at-once", 8*time.Hour)
		time.Sleep(clockReadTime)
		wantTimestamp(t, m, "with-new-readings", 8*time.Hour)
	})
}

func TestFastClockDeletesNoReplica(t *testing.T) {
	runWithClocks(t, 3, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
		env := nodes[0].Env
		nodes[1].SetProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)
		nodes[1].Put("k", "v")
		env.AwaitReplicasEqual(nodes, []string{"k"})
		wantNothingReaped := func(when string) {
			t.Helper()
			time.Sleep(nodetest.ReapWait)
			wantSame(t, "the records reaped "+when, nodes[0].Reaping().Reaped, 0)
		}

		clocks.Set(48*time.Hour, nodes[0])
		wantNothingReaped("after the step")

		nodes[0].Stop()
		nodes[1].Put("missed", "v")
		env.Net.Partition([]string{nodes[0].Host()}, []string{nodes[1].Host(), nodes[2].Host()})
		env.Restart(nodes, 0)
		wantNothingReaped("after a start without peers")

		env.Net.HealAll()
		env.AwaitReplicasEqual(nodes, []string{"k", "missed"})

		env.CutApart(nodes[:1], nodes[1:])
		time.Sleep(time.Minute)
		wantNothingReaped("in a network partition")
	})
}

func TestSlowClockOfOnePeerDoesNotKeepExpiredReplicas(t *testing.T) {
	runWithClocks(t, 3, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)
		m.Put("k", "v")
		m.Env.AwaitReplicasEqual(nodes, []string{"k"})

		clocks.Set(48*time.Hour, nodes[:2]...)
		m.Env.AwaitReaped(nodes[:2], "k")
	})
}

func TestFastClockDiscardsNoLiveSiblings(t *testing.T) {
	runWithClocks(t, 3, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)
		m.Put("k", "the first value")
		clocks.Set(48*time.Hour, m)

		var last nodetest.Response
		for i := 0; i < 200 && last.Status < http.StatusBadRequest; i++ {
			var err error
			last, err = m.Request("PUT", "/buckets/b/keys/k?w=all", strings.Repeat("v", i+1), nodetest.AsText...)
			nodetest.Must(t, err)
		}

		wantSame(t, "the sibling limit has refused a write", strings.Contains(last.Body, "siblings"), true)
		values, _ := nodes[1].ReadAllReplicas("/buckets/b/keys/k")
		wantSame(t, "the first value remains", strings.Contains(values, "the first value"), true)
	})
}

func TestFastClockTrimsNoChangeLog(t *testing.T) {
	runWithClocks(t, 2, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		m.Put("k", "v")
		logBytes := func() int64 {
			scope, _ := m.Props.Set().ChangeFeed("", "b")
			log, _, _ := m.Store.ChangeLog(scope.NamePrefix())
			return log.Bytes
		}

		clocks.Set(48*time.Hour, m)
		time.Sleep(time.Minute)
		wantSame(t, "the log has its entry", logBytes() > 0, true)

		clocks.Set(48*time.Hour, nodes...)
		m.Env.Await("the log to be trimmed", func() bool { return logBytes() == 0 })
	})
}

// The simulated clock does not reach the properties or a restore, so this test calls what they were given.
func TestEveryTimestampSourceAsksTheOtherClocks(t *testing.T) {
	runWithClocks(t, 3, func(t *testing.T, nodes []*nodetest.Node, _ nodetest.ClockOffsets) {
		now := time.Now()
		for name, mayStepBack := range fieldsOfType[func(now, last time.Time) bool](nodes[0]) {
			if !mayStepBack(now, now.Add(time.Hour)) {
				t.Errorf("%s refuses a return to the correct time", name)
			}
			if mayStepBack(now.Add(-time.Hour), now) {
				t.Errorf("%s follows a wrong step backwards", name)
			}
		}
	})
}
