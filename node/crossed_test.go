package node

import (
	"testing"
	"time"
)

// sleep-ok: the test runs in a bubble, by inPlace.

// Two clients repeat their writes on the other side of a cut, in a bucket where the last write wins. So each write replaces
// the other one on one side. The later one stays, whether a read or an exchange brings the sides together.
func TestCrossedRetries(t *testing.T) {
	for name, read := range map[string]bool{"read": true, "exchange": false} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes := p.cluster(2)
				nodes[0].setProps(204, "b", `{"allow_mult":false}`)
				p.net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2"})
				for i, value := range []string{"a", "b", "b", "a"} {
					nodes[i/2].want(204, "PUT", "/buckets/b/keys/k?w=1", value,
						"Content-Type", "text/plain", "X-Cartwheel-Request-Id", "0000000000000000000000000000000"+value)
					time.Sleep(10 * time.Second) // until nothing of it is on its way
				}
				p.net.HealAll()
				if read {
					p.await("a read of both", func() bool {
						a, err := nodes[0].ask("GET", "/buckets/b/keys/k?r=2", "")
						if err != nil || a.status != 503 && a.body != "a" {
							t.Fatal(a, err)
						}
						return a.status == 200
					})
				}
				p.settled(nodes...)
				for _, m := range nodes {
					m.get("k?r=1", "a")
				}
			})
		})
	}
}
