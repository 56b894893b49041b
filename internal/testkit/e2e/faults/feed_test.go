package faults

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/tools/check"
)

// TestFeedMirrorSurvivesKills runs the checker's workload feed while two nodes are killed in turn. At the
// end, the mirror must equal the bucket.
func TestFeedMirrorSurvivesKills(t *testing.T) {
	nodes := lab.StartCluster(t, 3)
	cfg := check.Config{Workloads: []string{"feed"}, For: 4 * time.Second, Settle: e2e.LongTimeout, Clients: 4, Rate: 25, Keys: 4}
	for _, n := range nodes {
		cfg.Endpoints = append(cfg.Endpoints, "http://"+n.HTTP)
	}
	run, err := check.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var report *check.Report
	done := make(chan struct{})
	go func() {
		defer close(done)
		report, _, err = run.Execute(t.Context())
	}()
	t.Cleanup(func() { <-done })
	// On a slow machine, the load may end first. The kills then hit the final reads.
	awaitWrites := func() {
		want := run.Progress().Acknowledged + 15
		e2e.Eventually(t, e2e.LongTimeout, "further writes", func() error {
			if p := run.Progress(); p.Acknowledged < want && p.Elapsed < cfg.For {
				return fmt.Errorf("%d writes are acknowledged in the phase %q", p.Acknowledged, p.Phase)
			}
			return nil
		})
	}
	for _, n := range nodes[:2] {
		awaitWrites()
		n.Kill()
		awaitWrites()
		e2e.Restart(t, nodes, n)
	}
	if <-done; err != nil {
		t.Fatal(err)
	}
	w := report.Workloads[0]
	if !report.Clean || w.Feed.EqualKeys != w.Keys || w.Feed.Events == 0 {
		t.Errorf("%d keys, the mirror %+v, and the violations %v", w.Keys, w.Feed, report.Violations)
	}
	t.Attr("feed_mirror", fmt.Sprintf("%d writes, %+v", w.Acknowledged, *w.Feed))
}
