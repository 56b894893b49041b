package clustertest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// Update and Delete involve a read. The node must not report their write quorums as a mistake in that read.
func TestWriteQuorumsOfTheGoClientCauseNoWarning(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		c, err := client.New(client.Config{
			Endpoints:  []string{nodes[0].Self().HTTP},
			HTTPClient: env.HTTP,
			OnWarning: func(text string) {
				if strings.Contains(text, "has no effect") {
					t.Errorf("the node warns: %s", text)
				}
			},
		})
		nodetest.Must(t, err)
		defer c.Close()

		key := client.Bucket{Name: "b"}.Key("k")
		allOwners := client.Quorum{W: "all", PW: "all", DW: "all"}
		change := func(client.Value, bool) (client.Value, error) {
			return client.Value{Body: []byte("v"), ContentType: "text/plain"}, nil
		}

		for _, deleteQuorum := range []client.Quorum{allOwners, {RW: "all"}} {
			_, err = c.Update(t.Context(), key, change, client.UpdateOptions{Quorum: allOwners, Resolve: "max"})
			nodetest.Must(t, err)

			_, err = c.Delete(t.Context(), key, client.DeleteOptions{Quorum: deleteQuorum})
			nodetest.Must(t, err)
		}
	})
}

// In a bucket with local quorums, the level "eventual" stays in the zone only if the request names no quorum. The read of
// Update and Delete omits their write quorums, and must still be allowed to use the same zones as the write.
func TestEventualReadBeforeAWriteWithAQuorumUsesOtherZones(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		zones := []string{"east", "east", "west", "west"}
		started := 0
		nodes := env.StartCluster(len(zones), func(c *node.Config) {
			c.Zone = zones[started]
			started++
		})
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":2,"r":"local_quorum","w":"local_quorum"}`)
		env.AwaitInSync(nodes)

		// Each key has one owner per zone, so about half of these keys lose their only owner in the east.
		var keys []client.Key
		for i := range 32 {
			name := fmt.Sprint("k", i)
			nodes[0].Want(http.StatusNoContent, "PUT", "/v1/buckets/b/keys/"+name+"?w=all", "old")
			keys = append(keys, client.Bucket{Name: "b"}.Key(name))
		}
		nodes[1].StopAbruptly()
		env.AwaitDown(nodes[:1], nodes[1])

		c, err := client.New(client.Config{Endpoints: []string{nodes[0].Self().HTTP}, HTTPClient: env.HTTP})
		nodetest.Must(t, err)
		defer c.Close()

		anyZone := client.Quorum{Consistency: client.ConsistencyEventual, W: "1"}
		change := func(client.Value, bool) (client.Value, error) {
			return client.Value{Body: []byte("new"), ContentType: "text/plain"}, nil
		}

		for i, key := range keys {
			if i%2 == 0 {
				_, err = c.Update(t.Context(), key, change, client.UpdateOptions{Quorum: anyZone, Resolve: "max"})
			} else {
				_, err = c.Delete(t.Context(), key, client.DeleteOptions{Quorum: anyZone})
			}
			if err != nil {
				t.Errorf("%v: %v", key, err)
			}
		}
	})
}
