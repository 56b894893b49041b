package node_test

import (
	"fmt"
	"net/http"
	"slices"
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

func TestWrongClockChangesNoResult(t *testing.T) {
	const lock, set = "/v1/types/consistent/buckets/locks/keys/", "/v1/types/sets/buckets/sets/datatypes/"
	keys := nodetest.NumberedKeys("k", 6)
	ifAbsent := []string{"If-None-Match", "*", "Content-Type", "text/plain"}

	for _, offset := range []time.Duration{2 * time.Hour, -2 * time.Hour, 9 * time.Second, -9 * time.Second} {
		for _, isAtStart := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v, at the start: %t", offset, isAtStart), func(t *testing.T) {
				runWithClocks(t, 3, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
					env := nodes[0].Env
					nodes[0].Want(http.StatusNoContent, "PUT", lock+"first", "creates the type", ifAbsent...)
					if isAtStart {
						nodes[0].Stop()
						clocks.Set(offset, nodes[0])
						env.Restart(nodes, 0)
						env.AwaitSettled(nodes...)
					}
					clocks.Set(offset, nodes[0])

					for i, key := range keys {
						m := nodes[i%2]
						m.Want(http.StatusNoContent, "PUT", lock+key+"?ttl=5", "first", ifAbsent...)
						m.Want(http.StatusNoContent, "POST", set+key+"?ttl=5&w=all", `{"add":"old"}`, "Content-Type", "application/json")
						m.Want(http.StatusNoContent, "PUT", "/v1/buckets/b/keys/"+key+"?ttl=5&w=all", "v", nodetest.AsText...)
					}
					wantTimestamp(t, nodes[0], "stamped", 0)

					time.Sleep(4 * time.Second)
					for _, m := range nodes[:2] {
						for _, key := range keys {
							m.Want(http.StatusPreconditionFailed, "PUT", lock+key, "second", ifAbsent...)
							updated := m.Want(http.StatusOK, "POST", set+key+"?returnbody=true", `{"add":"new"}`, "Content-Type", "application/json")
							nodetest.WantContains(t, updated, `"old"`)
							m.Want(http.StatusOK, "GET", "/v1/buckets/b/keys/"+key, "")
						}
						nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/v1/buckets/b/keys", ""), keys[0])
					}

					time.Sleep(2 * time.Second)
					for _, key := range keys {
						nodes[0].Want(http.StatusNotFound, "GET", "/v1/buckets/b/keys/"+key, "")
						nodes[0].Want(http.StatusNoContent, "PUT", lock+key, "second", ifAbsent...)
					}
					nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":1,"kept":0,"done":true`)
				})
			})
		}
	}
}

func TestUnconfirmedNodeRefusesWhatDependsOnTheTime(t *testing.T) {
	runWithClocks(t, 3, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
		const one, set = "?r=1&w=1&pr=0&pw=0", "/types/sets/buckets/sets/datatypes/k"
		env := nodes[0].Env
		nodes[0].SetProps(http.StatusNoContent, "latest", `{"allow_mult":false}`)
		nodes[0].Want(http.StatusNoContent, "PUT", "/v1/buckets/b/keys/expiring?ttl=1h&w=all", "v", nodetest.AsText...)
		nodes[0].Want(http.StatusNoContent, "POST", "/v1"+set+"?ttl=1h&w=all", `{"add":"old"}`, "Content-Type", "application/json")

		nodes[0].Stop()
		clocks.Set(2*time.Hour, nodes[0])
		env.Net.Partition([]string{nodes[0].Host()}, []string{nodes[1].Host(), nodes[2].Host()})
		m := env.Start(nodes[0].Config)
		env.Await("the restart", func() bool { return m.Ready() == nil })

		for _, r := range []struct{ method, path, body string }{
			{"GET", "/buckets/b/keys/expiring?r=1", ""},
			{"GET", set + "?r=1", ""},
			{"DELETE", "/buckets/b/keys/expiring" + one, ""},
			{"PUT", "/v1/buckets/b/keys/new?w=1&ttl=1h", "1"},
			{"PUT", "/buckets/latest/keys/new?w=1", "1"},
			{"GET", "/v1/buckets/b/keys", ""},
			{"GET", "/buckets/b/index/$bucket/b", ""},
			{"GET", "/v1/buckets/b/changes", ""},
			{"DELETE", "/buckets/b?confirm=b", ""},
			{"PUT", "/v1/buckets/b/props", `{"r":1}`},
		} {
			refusal := m.Want(http.StatusServiceUnavailable, r.method, r.path, r.body, "Content-Type", "application/json")
			nodetest.WantContains(t, refusal, "have not confirmed this node's clock")
		}
		m.Want(http.StatusServiceUnavailable, "PUT", "/buckets/b/keys/expiring?w=1&r=1", "v", "If-None-Match", "*", "Content-Type", "text/plain")
		m.Want(http.StatusServiceUnavailable, "POST", set+"?w=1", `{"add":"new"}`, "Content-Type", "application/json")

		// A body without the expiring sibling would have a context that overwrites it.
		stored := m.Want(http.StatusServiceUnavailable, "PUT", "/buckets/b/keys/expiring?w=1&returnbody=true", "sibling", nodetest.AsText...)
		nodetest.WantContains(t, stored, "The write was stored")

		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/lasting?w=1", "v", nodetest.AsText...)
		m.Want(http.StatusOK, "GET", "/buckets/b/keys/lasting?r=1", "")

		// One member is enough, although its clock disagrees, because it knows the time.
		nodes[2].Stop()
		env.Net.HealAll()
		env.Await("the confirmation", func() bool { return m.View().Clock.Confirm() == nil })
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", set+"?r=1", ""), `["old"]`)
	})
}

func TestTimestampsFollowACorrectionOfAllClocks(t *testing.T) {
	for size := 1; size <= 3; size++ {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			runWithClocks(t, size, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
				m := nodes[0]
				clocks.Set(8*time.Hour, nodes...)
				wantTimestamp(t, m, "during", 8*time.Hour)

				clocks.Set(0, nodes...)
				time.Sleep(clockReadTime)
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

func TestSoleMemberRemovesNothingAfterAStep(t *testing.T) {
	runWithClocks(t, 1, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
		m := nodes[0]
		m.SetProps(http.StatusNoContent, "sessions", `{"ttl":"1h"}`)
		m.Want(http.StatusNoContent, "PUT", "/buckets/sessions/keys/k", "v", nodetest.AsText...)
		m.PutExpiring(http.StatusNoContent, "k", "v", "+1h")

		clocks.Set(48*time.Hour, m)
		time.Sleep(nodetest.ReapWait)
		m.Want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")

		clocks.Set(0, m)
		m.Get("k", "v")
		m.Want(http.StatusOK, "GET", "/buckets/sessions/keys/k", "")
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

// Only the detection of pauses may read the wall clock of the machine.
func TestEveryComponentUsesTheMajoritysTime(t *testing.T) {
	runWithClocks(t, 3, func(t *testing.T, nodes []*nodetest.Node, clocks nodetest.ClockOffsets) {
		clocks.Set(time.Hour, nodes...)
		clocks.Set(5*time.Hour, nodes[0])
		time.Sleep(clockReadTime)

		readsMachine := []string{"clocks.Config.Wall", "transport.Config.WallClock", "replica.Leases.Now"}
		for name, now := range fieldsOfType[func() time.Time](nodes[0]) {
			want := time.Hour
			if slices.Contains(readsMachine, name) {
				want = 5 * time.Hour
			}
			wantSame(t, "the lead of "+name, time.Until(now()).Round(time.Second), want)
		}
	})
}
