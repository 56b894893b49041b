// Package clients tests the Go, Python and JavaScript clients against real clusters. One set of scenarios runs all three
// clients through the same faults. The package also runs the tests that the Python and JavaScript packages have of their own.
package clients

import (
	"regexp"
	"strings"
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
	c := &cluster{Dev: lab.StartDev(t, "--chaos", "--partitions", "16", "--durability", "os")}
	c.AwaitReady(t)
	for i := range 3 {
		c.urls = append(c.urls, "http://"+c.HTTPAddr(i))
	}
	c.admin = newGoClient(t, c.urls)
	for name, props := range map[string]map[string]any{
		"counters": {"datatype": "counter"}, "sets": {"datatype": "set"}, "maps": {"datatype": "map"}, "consistent": {"consistent": true},
	} {
		e2e.Eventually(t, e2e.ShortTimeout, "the bucket type "+name+" is created", func() error {
			return c.admin.SetTypeProperties(t.Context(), name, props)
		})
	}
	c.awaitHealthy(t)
	return c
}

// awaitHealthy waits until every node sees all members as up, can read from all replicas, and serves linearizable keys. A read
// also tries the members that gossip reports as down, but a list does not.
func (c *cluster) awaitHealthy(t *testing.T) {
	t.Helper()
	for i, url := range c.urls {
		(&e2e.Node{Name: url, HTTP: c.HTTPAddr(i), Lab: lab}).AwaitAlive(t, len(c.urls))
		for _, path := range []string{"/buckets/probe/keys/k?format=json&pr=all", "/types/consistent/buckets/probe/keys/k?format=json"} {
			e2e.Eventually(t, e2e.ShortTimeout, "the cluster is healthy", func() error {
				_, err := lab.Get(url + path)
				return err
			})
		}
	}
}

func newGoClient(t *testing.T, endpoints []string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: endpoints, Timeout: e2e.ShortTimeout / 2})
	must(t, err)
	t.Cleanup(c.Close)
	return c
}

// reportFailedCases gives each failure in the output of another language's test runner its own message, because the summary of a
// test run shows only the start of each message. The groups of the pattern match the name of a case and its error.
func reportFailedCases(t *testing.T, output []byte, pattern string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(output), -1) {
		t.Errorf("%s\n%s", match[1], strings.Join(strings.Fields(match[2]), " "))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
