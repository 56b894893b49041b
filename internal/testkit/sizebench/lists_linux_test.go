package sizebench

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

var putSmallValue = `"op":"put","value":"` + strings.Repeat("v", smallBytes) + `"`

// BenchmarkListAfterReaping compares a list of three keys on two nodes of one binary. Both have stored
// the keys of another bucket, and the second node has deleted and reaped them.
func BenchmarkListAfterReaping(b *testing.B) {
	var clusters [2][]*e2e.Node
	for i := range clusters {
		clusters[i] = startCluster(b, labFor(b, "BINARY"), 1, "--memory=1GiB", "--reap-after=1s")
		applyToKeys(b, clusters[i][0], bucket, 3, `"op":"put","value":"v"`)
		applyToKeys(b, clusters[i][0], "finished-jobs", keyCount(b), `"op":"put","value":"v"`)
	}

	applyToKeys(b, clusters[1][0], "finished-jobs", keyCount(b), `"op":"delete"`)
	e2e.Eventually(b, e2e.LongTimeout, "the keys are reaped", func() error {
		if reaped := sumMetric(b, clusters[1], "cartwheel_tombstones_reaped_total"); int(reaped) < keyCount(b) {
			return fmt.Errorf("only %v keys are reaped", reaped)
		}
		return nil
	})
	compareLists(b, "before and after reaping", clusters, func(n *e2e.Node, _ int) error { return listKeys(n, "", 3) })
}

// BenchmarkListPages compares the cost of a page in two binaries, on three nodes.
func BenchmarkListPages(b *testing.B) {
	clusters := startPairForLists(b, 3)
	for _, limit := range []int{10, 100, 1000} {
		compareLists(b, fmt.Sprint("baseline and binary, limit ", limit), clusters, func(n *e2e.Node, i int) error {
			first := i * 311 % (keyCount(b)/2 + 1)
			return listKeys(n, fmt.Sprintf("limit=%d&start=%s", limit, keyOf(first)), min(limit, keyCount(b)-first))
		})
	}
}

// BenchmarkShortList compares the cost of a prefix list of ten keys in two binaries, on one node. It
// measures after the keys have been written, and again after lists for the length of 15 trials.
func BenchmarkShortList(b *testing.B) {
	clusters, list := startPairForLists(b, 1), listTenOf(keyCount(b))
	compareLists(b, "baseline and binary, at first", clusters, list)

	for start := time.Now(); time.Since(start) < 15*period(b); {
		for _, nodes := range clusters {
			measureLists(b, nodes, list)
		}
	}
	compareLists(b, "baseline and binary, later", clusters, list)
}

// startPairForLists starts and fills a cluster of the baseline and a cluster of the binary.
func startPairForLists(b *testing.B, count int) (clusters [2][]*e2e.Node) {
	for i, name := range []string{"BASELINE", "BINARY"} {
		clusters[i] = startCluster(b, labFor(b, name), count, "--memory=1GiB")
		applyToKeys(b, clusters[i][0], bucket, keyCount(b), putSmallValue)
	}
	return clusters
}

// applyToKeys sends a batch line with the given JSON fields for each of the first count keys.
func applyToKeys(b *testing.B, n *e2e.Node, bucket string, count int, fields string) {
	const batchLines = 500
	url := fmt.Sprintf("http://%s/v1/buckets/%s/batch?w=all&timeout=60000", n.HTTP, bucket)
	for first := 0; first < count; first += batchLines {
		var body strings.Builder
		lines := min(batchLines, count-first)
		for i := range lines {
			fmt.Fprintf(&body, "{\"key\":%q,%s}\n", keyOf(first+i), fields)
		}

		resp, err := lab.HTTP.Post(url, "application/json", strings.NewReader(body.String()))
		check(b, err)
		results, err := io.ReadAll(resp.Body)
		check(b, err)
		check(b, resp.Body.Close())
		if resp.StatusCode != http.StatusOK || strings.Count(string(results), `"status":2`) != lines {
			b.Fatalf("a batch has failed: %d %.500s", resp.StatusCode, results)
		}
	}
}

// A listFunc sends the list with the number i to a node.
type listFunc func(n *e2e.Node, i int) error

// listTenOf returns lists whose prefixes each match ten of the given number of keys.
func listTenOf(keys int) listFunc {
	return func(n *e2e.Node, i int) error {
		first := i * 311 % keys / 10 * 10
		return listKeys(n, "prefix="+strings.TrimSuffix(keyOf(first), "0"), min(10, keys-first))
	}
}

// listKeys returns an error unless a list has the wanted number of keys.
func listKeys(n *e2e.Node, query string, want int) error {
	body, err := lab.Get(fmt.Sprintf("http://%s/v1/buckets/%s/keys?%s", n.HTTP, bucket, query))
	if err != nil {
		return err
	}

	var page struct{ Keys []string }
	if err := json.Unmarshal(body, &page); err != nil {
		return err
	}
	if len(page.Keys) != want {
		return fmt.Errorf("the list %q has %d keys instead of %d", query, len(page.Keys), want)
	}
	return nil
}

// measureLists runs one trial, and returns the CPU time per list of all nodes, in milliseconds.
func measureLists(b *testing.B, nodes []*e2e.Node, list listFunc) float64 {
	before, lists := sumMetric(b, nodes, cpuMetric), 0
	for start := time.Now(); lists == 0 || time.Since(start) < period(b); lists++ {
		check(b, list(nodes[lists%len(nodes)], lists))
	}
	return (sumMetric(b, nodes, cpuMetric) - before) * 1e3 / float64(lists)
}

// compareLists reports the CPU time per list of two clusters, from alternating trials.
func compareLists(b *testing.B, title string, clusters [2][]*e2e.Node, list listFunc) {
	var costs [2][]float64
	var ratios []float64
	for round := range setting(b, "ROUNDS", 1) {
		for _, i := range []int{round % 2, 1 - round%2} {
			costs[i] = append(costs[i], measureLists(b, clusters[i], list))
		}
		ratios = append(ratios, costs[1][round]/costs[0][round])
	}
	report("%s: %.2f and %.2f ms of CPU time per list (ratios: median %.3f, from %.3f to %.3f)",
		title, median(costs[0]), median(costs[1]), median(ratios), slices.Min(ratios), slices.Max(ratios))
}
