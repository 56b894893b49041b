package clustertest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

const keys = "/v1/buckets/b/keys/"

// startInOrder starts nodes with one partition, and returns them in the order of its preference list.
func startInOrder(env *nodetest.Env, count int, change ...func(*node.Config)) []*nodetest.Node {
	nodes := env.StartCluster(count, append(change, func(c *node.Config) { c.Partitions = 1 })...)
	env.AwaitInSync(nodes)
	return env.InPreferenceOrder(nodes, "b", "k")
}

// timed returns the virtual time that f takes.
func timed(f func()) time.Duration {
	start := time.Now()
	f()
	return time.Since(start)
}

// With w=all, a hint completes the write as it does for a PUT. With r=3, only the missing owner may have the value.
func TestDeleteNeedsTheLargerQuorumsOfItsBucket(t *testing.T) {
	for name, tc := range map[string]struct {
		properties string
		succeeds   bool
	}{
		"w":           {`"r":1,"w":"all","sloppy_quorum":false`, false},
		"a sloppy w":  {`"r":1,"w":"all"`, true},
		"r":           {`"r":3,"w":1`, false},
		"a chosen rw": {`"r":3,"w":"all","rw":2,"sloppy_quorum":false`, true},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startInOrder(env, 4)
				owner, failing, other := nodes[0], nodes[2], nodes[3]
				owner.SetProps(http.StatusNoContent, "b", "{"+tc.properties+"}")
				owner.SetType(http.StatusNoContent, "t", `{"datatype":"counter",`+tc.properties+"}")
				for _, prefix := range []string{"frozen", "down"} {
					owner.Want(204, "POST", "/types/t/buckets/b/datatypes/"+prefix+"?w=3", "1", nodetest.AsJSON...)
					for _, key := range nodetest.NumberedKeys(prefix, 3) {
						owner.Put(key+"?w=3", "v")
					}
				}

				status := http.StatusServiceUnavailable
				if tc.succeeds {
					status = http.StatusNoContent
				}
				deleteAll := func(prefix string) {
					owner.Want(status, "DELETE", keys+prefix+"0", "")
					other.Want(status, "DELETE", keys+prefix+"1", "", "Idempotency-Key", "id")
					other.Want(status, "DELETE", "/types/t/buckets/b/keys/"+prefix, "")
					batch := other.Want(200, "POST", "/v1/buckets/b/batch", `{"op":"delete","key":"`+prefix+`2"}`, nodetest.AsBatch...)
					nodetest.WantContains(t, batch, fmt.Sprintf(`"status":%d`, status))
				}

				env.Net.Pause(failing.Host())
				deleteAll("frozen")
				env.AwaitDown([]*nodetest.Node{owner, nodes[1], other}, failing)
				if took := timed(func() { deleteAll("down") }); took > 100*time.Millisecond {
					t.Errorf("the deletes took %v while an owner was down", took)
				}
				env.Net.Resume(failing.Host())
			})
		})
	}
}

func TestChosenRWDecidesAlone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		setDistance(env, nodes[:1], nodes[1:2], 10*time.Millisecond)
		setDistance(env, nodes[:2], nodes[2:], 100*time.Millisecond)

		for _, c := range []struct{ properties, query, replicas string }{
			{`{"r":1,"w":1}`, "", "2"},
			{`{"w":"all"}`, "", "3"},
			{`{"w":"all"}`, "?rw=default", "3"},
			{`{"w":"all"}`, "?rw=quorum", "2"},
			{`{"w":"all"}`, "?rw=1", "1"},
			{`{"w":"all"}`, "?w=1", "1"},
			{`{"w":"all"}`, "?consistency=quorum", "2"},
			{`{"w":"all","rw":2}`, "", "2"},
			{`{"w":1,"rw":"all"}`, "", "3"},
		} {
			nodes[0].SetProps(http.StatusNoContent, "b", c.properties)
			nodes[0].Put("k?w=3", "v")

			header := nodes[0].Want(204, "DELETE", keys+"k"+c.query, "").Header
			if !strings.HasPrefix(header.Get("X-Cartwheel-Receipt"), "replicas="+c.replicas) || header.Get(warningHeader) != "" {
				t.Errorf("%+v: %v", c, header)
			}
		}

		nodes[0].Put("k?w=3", "v")
		nodes[2].Stop()
		nodes[0].Want(http.StatusServiceUnavailable, "DELETE", keys+"k", "")
	})
}

// Only a distant owner has the value.
func TestDeleteReadsAsManyOwnersAsR(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 5)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":5,"r":5,"w":1}`)
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)
		setDistance(env, nodes[:4], nodes[4:], supportedRoundTrip)
		time.Sleep(learningTime)

		nodes[4].MergeLocally("k", "", nodetest.NewObject(1, 1, false))
		nodes[0].Want(503, "DELETE", keys+"k?timeout=100", "")
		nodes[0].Want(204, "DELETE", keys+"k", "")
		nodes[0].Want(404, "GET", keys+"k", "")
	})
}

func TestDeleteNeedsAllZonesThatItsBucketReadsOrWrites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4, nodetest.TwoPartitions, func(c *node.Config) {
			c.NPerZone = 2
			c.Zone = map[bool]string{true: "east", false: "west"}[c.Name <= "n2"]
		})
		env.AwaitInSync(nodes)
		setDistance(env, nodes[:2], nodes[2:], supportedRoundTrip)
		time.Sleep(learningTime)

		for _, properties := range []string{
			`{"r":1,"w":"all"}`, `{"r":"all","w":1}`, `{"r":"each_quorum","w":"quorum"}`, `{"r":"each_quorum","w":"local_quorum"}`,
		} {
			nodes[0].SetProps(http.StatusNoContent, "b", properties)
			nodes[3].Put("k", "v")
			if warning := nodes[0].Want(204, "DELETE", keys+"k", "").Header.Get(warningHeader); warning != "" {
				t.Errorf("%s: %s", properties, warning)
			}
			nodes[3].Want(404, "GET", keys+"k", "")
		}

		// A local PUT replaces the values of the other zone too, and does not fail without that zone.
		nodes[3].Put("k", "west")
		nodes[0].Want(204, "PUT", keys+"k", "east", nodetest.AsText...)
		nodes[3].Get("k", "east")

		env.CutApart(nodes[:2], nodes[2:])
		nodetest.WantContains(t, nodes[0].Want(204, "PUT", keys+"k", "alone", nodetest.AsText...), "Fewer owners")
		nodes[0].Want(503, "DELETE", keys+"k", "")
		nodes[0].Want(204, "DELETE", keys+"k?rw=local_quorum", "")
	})
}

// The retry stores nothing, because its value has been replaced. Its acknowledgement must still mean
// that a read of one replica no longer finds the value from before.
func TestReplacedRetryWaitsForW(t *testing.T) {
	nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"r":1,"w":3}`)
		nodes[0].Put("k", "before")
		nodetest.PauseRepair(nodes, true)
		env.CutApart(nodes[:2], nodes[2:])

		nodes[0].WriteIdempotent(503, "PUT", keys+"k", "first", "1")
		nodes[0].WriteIdempotent(503, "PUT", keys+"k", "second", "2")
		nodes[0].WriteIdempotent(503, "PUT", keys+"k", "first", "1")

		time.Sleep(20 * time.Second) // The network must drop the requests that it holds.
		setDistance(env, nodes[:2], nodes[2:], 100*time.Millisecond)
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		nodes[2].Get("k", "before")

		nodes[0].WriteIdempotent(204, "PUT", keys+"k", "first", "1")
		nodes[2].Get("k", "second")
	})
}
