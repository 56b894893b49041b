package node

import (
	"testing"
	"time"
)

// sleep-ok: the test runs in a bubble, by withTestEnv.

// Two clients retry their writes on the other side of a network partition, in a last-write-wins
// bucket. Each write therefore replaces the other one on one side. The later write must win,
// whether a read or anti-entropy merges the sides.
func TestRetriesOnBothSidesOfAPartition(t *testing.T) {
	for name, read := range map[string]bool{"read": true, "exchange": false} {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(2)
				nodes[0].setProps(204, "b", `{"allow_mult":false}`)
				env.net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2"})
				for i, value := range []string{"a", "b", "b", "a"} {
					nodes[i/2].want(204, "PUT", "/buckets/b/keys/k?w=1", value,
						"Content-Type", "text/plain", "X-Cartwheel-Request-Id", "0000000000000000000000000000000"+value)
					time.Sleep(10 * time.Second) // until none of its messages is in flight
				}
				env.net.HealAll()
				if read {
					env.await("a read of both", func() bool {
						resp, err := nodes[0].request("GET", "/buckets/b/keys/k?r=2", "")
						if err != nil || resp.status != 503 && resp.body != "a" {
							t.Fatal(resp, err)
						}
						return resp.status == 200
					})
				}
				env.awaitSettled(nodes...)
				for _, m := range nodes {
					m.get("k?r=1", "a")
				}
			})
		})
	}
}
