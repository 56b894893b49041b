// Package clients tests the Go, Python and JavaScript clients against real clusters. All clients run the same table of
// scenarios, which is in scenarios_test.go. The package also runs the tests that the Python and JavaScript packages have of their own.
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
