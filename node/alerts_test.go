package node_test

import (
	"strconv"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// These tests cause the events behind critical alerts of deploy/prometheus/alerts.yml, whose own
// tests only have made-up series.

// seriesValue returns the value of a series in a page of metrics.
func seriesValue(t *testing.T, page, series string) float64 {
	t.Helper()
	_, rest, _ := strings.Cut(page, "\n"+series+" ")
	text, _, _ := strings.Cut(rest, "\n")

	value, err := strconv.ParseFloat(text, 64)
	if err != nil {
		t.Fatalf("the metrics have no value for %s: %v", series, err)
	}
	return value
}

func scrapeSeries(m *nodetest.Node, series string) float64 {
	m.Env.T.Helper()
	return seriesValue(m.Env.T, m.Want(200, "GET", "/metrics", "").Body, series)
}

func wantSeries(m *nodetest.Node, series string, want float64) {
	m.Env.T.Helper()
	if got := scrapeSeries(m, series); got != want {
		m.Env.T.Errorf("%s is %v, want %v", series, got, want)
	}
}

func TestAlertsSeeAnOutage(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const unreachable = `cartwheel_members{state="unreachable"}`
		const counter = "/v1/types/counters/buckets/b/datatypes/k"
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		m := nodes[0]
		m.Put("k", "v")
		m.Want(204, "POST", counter, "1")
		wantSeries(m, unreachable, 0)

		nodes[1].Stop()
		env.CutApart(nodes[:1], nodes[2:])
		env.AwaitDown(nodes[:1], nodes[1:]...)
		wantSeries(m, unreachable, 2)
		if resp, err := nodes[1].Request("GET", "/metrics", ""); err == nil {
			t.Errorf("a scrape of a stopped node returns %d", resp.Status)
		}

		m.Want(503, "POST", counter, "1")
		for _, method := range []string{"GET", "PUT", "DELETE"} {
			m.Want(503, method, "/v1/buckets/b/keys/k", "", nodetest.AsText...)
		}
		for _, op := range []string{"get", "put", "delete", "update"} {
			wantSeries(m, `cartwheel_requests_total{code="503",op="`+op+`"}`, 1)
		}
	})
}

func TestAlertsSeeAFillingDisk(t *testing.T) {
	nodetest.RunWithFakeDisks(t, func(t *testing.T, env *nodetest.Env, disks nodetest.FakeDisks) {
		m := env.StartCluster(1, disks.Attach(t, 1<<40))[0]
		isNearlyFull := func() bool {
			free := scrapeSeries(m, "cartwheel_storage_free_bytes")
			return free >= 0 && free < 2*scrapeSeries(m, "cartwheel_storage_floor_bytes")+256<<20
		}
		if isNearlyFull() {
			t.Error("an empty disk counts as nearly full")
		}

		disks["n1"].Store(260 << 20)
		env.Await("the metrics to show a nearly full disk", isNearlyFull)
		wantSeries(m, "cartwheel_storage_fenced", 0)

		disks["n1"].Store(0)
		env.Await("read-only mode", m.IsReadOnly)
		wantSeries(m, "cartwheel_storage_fenced", 1)
	})
}

func TestAlertsSeeEveryRefusedClient(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const refused = "cartwheel_client_connections_refused_total"
		const connLimit = 512 // of a node with 512 MiB
		m := env.StartCluster(1, func(c *node.Config) { c.Memory = 512 << 20 })[0]

		env.HTTP.CloseIdleConnections()
		for range connLimit {
			idle, err := env.Net.Host("10.0.0.99").Dial(t.Context(), m.Config.HTTP)
			nodetest.Must(t, err)
			defer idle.Close()
		}
		wantSeries(m, refused, 0)

		for range 3 {
			m.Want(503, "GET", "/v1/buckets/b/keys/k", "")
		}
		wantSeries(m, refused, 3)
	})
}
