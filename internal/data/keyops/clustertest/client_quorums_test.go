package clustertest

import (
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

// Update and Delete read the key first. The node must not report their write quorums as a mistake in that read.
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
			_, err = c.Update(t.Context(), key, change, client.UpdateOptions{Quorum: allOwners})
			nodetest.Must(t, err)

			_, err = c.Delete(t.Context(), key, client.DeleteOptions{Quorum: deleteQuorum})
			nodetest.Must(t, err)
		}
	})
}
