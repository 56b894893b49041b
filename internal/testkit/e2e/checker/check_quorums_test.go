package checker

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/tools/chaos/control"
	"cartwheel/internal/tools/check"
)

// With two of five nodes far away, reads are fresh wherever R+W>N. The last quorums promise nothing,
// and show that this cluster lets the checker see stale reads.
func TestCheckQuorumsWithDistantMinority(t *testing.T) {
	t.Parallel()
	d := startDistantMinority(t)

	for _, quorums := range []check.Quorums{
		{N: 3, R: 1, W: 3}, {N: 3, R: 3, W: 1}, {N: 5, R: 2, W: 4}, {N: 5, R: 4, W: 2}, {N: 3, R: 2, W: 2}, {N: 3, R: 1, W: 1},
	} {
		t.Run(quorums.String(), func(t *testing.T) {
			history := filepath.Join(t.TempDir(), "history.ndjson")
			p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: []string{
				"check", "--n", strconv.Itoa(quorums.N), "--r", strconv.Itoa(quorums.R), "--w", strconv.Itoa(quorums.W),
				"--workload", "quorums", "--for", "4s", "--rate", "10", "--timeout", "1m", "--keep", "--json",
				"--history", history, "--endpoint", endpointURLs(d, []int{1, 2, 3, 4, 5}),
			}})
			var report check.Report
			if err := json.Unmarshal([]byte(p.Stdout.String()), &report); err != nil || code != 0 {
				t.Fatalf("exit code %d, %v:\n%s%s", code, err, p.Stdout.String(), p.Stderr.String())
			}

			counts := report.Workloads[0].Quorums
			t.Attr("reads", fmt.Sprintf("%+v", *counts))
			hasTestedEnough := min(counts.JudgedPuts, counts.JudgedDeletes) > 0
			summary := fmt.Sprintf("%v promises fresh reads; judged %d read", quorums, counts.JudgedPuts)
			if !quorums.Overlap() {
				hasTestedEnough = counts.ExemptStale > 0
				summary = fmt.Sprintf("%v promises no fresh reads, because R+W<=N; %d of", quorums, counts.ExemptStale)
			}
			if !hasTestedEnough {
				t.Errorf("the run has tested too little: %+v", *counts)
			}

			replay, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: []string{"check", "--judge", history}})
			if code != 0 || !strings.Contains(replay.Stdout.String(), summary) {
				t.Errorf("check --judge: exit code %d, want 0 and %q:\n%s", code, summary, replay.Stdout.String())
			}
		})
	}

	lab.ExpectError(t, e2e.Command{Args: []string{"check", "--n", "6", "--workload", "quorums", "--endpoint", d.HTTPAddr(0)}},
		2, "N=6 needs at least 6 nodes")
}

// startDistantMinority starts five nodes, and puts 300 ms between the first three and the last two.
func startDistantMinority(t *testing.T) *e2e.Dev {
	t.Helper()
	d := lab.StartChaosDev(t, 5, "--partitions", "16")
	controller, err := control.New("http://" + e2e.Addr(d.Port+e2e.ChaosOffset))
	if err != nil {
		t.Fatal(err)
	}
	defer controller.Close()

	for _, near := range []string{"n1", "n2", "n3"} {
		for _, far := range []string{"n4", "n5"} {
			if err := controller.Do(t.Context(), "delay", control.Request{From: near, To: far, Delay: "300ms"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	return d
}
