// Package clients tests the Go, Python and JavaScript clients against real clusters. All clients run the same tables of
// scenarios, which are in scenarios_test.go.
package clients

import (
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }

// cluster is a cluster of three nodes that allows fault injection.
type cluster struct {
	*e2e.Dev
	urls  []string
	admin *client.Client // prepares and checks the data, without a proxy
}

// startCluster starts a cluster, and creates the built-in bucket types.
func startCluster(t *testing.T) *cluster {
	t.Helper()
	d := lab.StartClientCluster(t)
	return &cluster{Dev: d, urls: d.URLs(), admin: newGoClient(t, d.URLs())}
}

func newGoClient(t *testing.T, endpoints []string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: endpoints, Timeout: e2e.ShortTimeout / 2})
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
