package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/client"
)

// StartClientCluster starts three nodes that allow fault injection, and creates the built-in bucket types.
func (l *Lab) StartClientCluster(tb testing.TB) *Dev {
	tb.Helper()
	d := l.StartDev(tb, "--chaos", "--partitions", "16", "--durability", "os")
	d.AwaitReady(tb)

	admin, err := client.New(client.Config{Endpoints: d.URLs(), Timeout: ShortTimeout / 2})
	if err != nil {
		tb.Fatal(err)
	}
	defer admin.Close()
	for name, props := range map[string]map[string]any{
		"counters": {"datatype": "counter"}, "sets": {"datatype": "set"}, "maps": {"datatype": "map"}, "consistent": {"consistent": true},
	} {
		Eventually(tb, ShortTimeout, "the bucket type "+name+" is created", func() error {
			return admin.SetTypeProperties(tb.Context(), name, props)
		})
	}

	d.AwaitHealthy(tb)
	return d
}

// StartPackageClusters starts the plain and the secure cluster that the tests of the Python or the JavaScript package need.
// It returns the environment variables through which those tests find the clusters.
func (l *Lab) StartPackageClusters(tb testing.TB) []string {
	tb.Helper()
	secureDir := tb.TempDir()
	secure := l.StartDev(tb, "--secure", "--nodes", "1", "--partitions", "16", "--data", secureDir)
	endpoints := strings.Join(l.StartClientCluster(tb).URLs(), ",")

	secure.awaitReadyLine(tb)
	files := regexp.MustCompile(`ca=(.+) admin=(.+)`).FindStringSubmatch(secure.Stdout.String())
	if files == nil {
		tb.Fatalf("dev has not named its CA and its token:\n%s", secure.Stdout.String())
	}

	return []string{
		"TEST_ENDPOINTS=" + endpoints,
		"TEST_SECURE_ENDPOINT=https://" + secure.HTTPAddr(0),
		"TEST_CA_FILE=" + files[1],
		"TEST_TOKEN_FILE=" + files[2],
		"CARTWHEEL_TEST_ENDPOINTS=" + endpoints,
		"CARTWHEEL_TEST_SECURE_ENDPOINT=https://" + secure.HTTPAddr(0),
		"CARTWHEEL_TEST_CERTS=" + filepath.Join(secureDir, "certs"),
	}
}

// URLs returns the URLs of a cluster of three nodes without TLS.
func (d *Dev) URLs() (urls []string) {
	for i := range 3 {
		urls = append(urls, "http://"+d.HTTPAddr(i))
	}
	return urls
}

// AwaitHealthy waits until every node sees all members as up, can read from all replicas, and serves linearizable keys. A read
// also tries the members that gossip reports as down, but a list does not.
func (d *Dev) AwaitHealthy(tb testing.TB) {
	tb.Helper()
	urls := d.URLs()
	for i, url := range urls {
		(&Node{Name: url, HTTP: d.HTTPAddr(i), Lab: d.lab}).AwaitAlive(tb, len(urls))
		for _, path := range []string{"/buckets/probe/keys/k?format=json&pr=all", "/types/consistent/buckets/probe/keys/k?format=json"} {
			Eventually(tb, ShortTimeout, "the cluster is healthy", func() error {
				_, err := d.lab.Get(url + path)
				return err
			})
		}
	}
}
