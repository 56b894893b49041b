package report

import (
	"encoding/json"
	"strings"
	"testing"

	"cartwheel/internal/tools/bench/result"
)

// runningCluster returns a run on the user's own cluster, which has the given size and N.
func runningCluster(members, n int, cells ...result.Cell) *result.Run {
	run := runOf(cells...)
	run.Cluster = result.Cluster{Members: members, N: n}
	return run
}

func TestAdviceIsComparedWithTheDefault(t *testing.T) {
	row := func(n, r, w int, changes ...func(*result.Cell)) result.Cell {
		ms := float64(n * w)
		return cellWith(r, w, ms, ms, 0, append(changes, withN(n))...)
	}
	cut := withFault("cut", 600, 600, 0)

	temporary := runningCluster(9, 9, row(3, 1, 1), row(3, 2, 2))
	temporary.Cluster.Local = true

	perZone := perZoneRun(3, "kill", "a1")
	for _, c := range cellsOf(perZone) {
		c.Overlap = false
		c.OverlapInZone = false
	}

	localQuorums := func(kind string, nodes ...string) *result.Run {
		run := perZoneRun(3, kind, nodes...)
		run.Cluster.N = 6
		for _, c := range cellsOf(run) {
			c.Name = c.Levels.W
			c.Levels.N = 6
			c.Levels.PerZone = false
		}
		return run
	}

	for name, tc := range map[string]struct {
		run           *result.Run
		summary, says string
	}{
		"stale reads":          {runOf(row(3, 1, 1), row(3, 1, 2)), "Keep the default, N=3 R=2 W=2.", "stale reads remain possible"},
		"no spare replica":     {runOf(row(3, 1, 2), row(3, 1, 3)), "Keep the default, N=3 R=2 W=2.", "wait for every replica"},
		"one disk":             {runningCluster(2, 3, row(2, 1, 1), row(2, 2, 1)), "Keep the default, N=2 R=2 W=2.", "one disk only"},
		"fewer spare replicas": {runningCluster(5, 5, row(5, 2, 4), row(5, 1, 5)), "Keep the default, N=5 R=3 W=3.", "only 1 failed owner"},
		"a lower N":            {runningCluster(5, 4, row(3, 1, 1), row(3, 2, 2)), "Keep the default, N=4 R=3 W=3.", "--n 4 --r quorum"},
		"a faster, lower N":    {runningCluster(5, 4, row(3, 2, 2), row(4, 3, 3)), "Use N=4 R=3 W=3.", "copies from 4 to 3"},
		"a single copy":        {runningCluster(3, 1, row(3, 1, 1), row(3, 1, 2)), "Use N=3 R=1 W=2.", "Majority quorums are safer"},
		"a temporary cluster":  {temporary, "Use N=3 R=2 W=2.", `"n_val":3`},
		"an N per zone":        {perZone, "Keep the default, N=3 per zone R=2 W=2.", `{"r":"quorum","w":"quorum"`},
		"a cut":                {runOf(row(3, 1, 1, cut), row(2, 1, 1, cut)), "Keep the default", "would lack a quorum during the cut"},
		"a node of a zone":     {localQuorums("kill", "b1"), "Keep the default, N=6 R=4 W=4.", "while any zone is unreachable"},
		"a whole zone":         {localQuorums("partition", "b1", "b2", "b3"), "Use local_quorum.", "another zone may be stale"},
	} {
		text := strings.Join(strings.Fields(renderText(t, tc.run, 80)), " ")
		if !strings.Contains(text, "Conclusion "+tc.summary) || !strings.Contains(text, tc.says) {
			t.Errorf("%s: the report lacks %q or %q: %s", name, tc.summary, tc.says, text)
		}
	}
}

func TestNoFormatRecommendsLessThanTheDefault(t *testing.T) {
	run := runOf(cellWith(1, 1, 1, 1, 9), cellWith(2, 1, 2, 1, 9), cellWith(3, 1, 3, 1, 0))
	advice := Conclude(run).Recommendation
	encoded, err := json.Marshal(advice)
	if err != nil {
		t.Fatal(err)
	}

	for _, text := range []string{renderText(t, run, 0), renderPage(t, run), string(encoded)} {
		for _, want := range []string{"Keep the default, N=3 R=2 W=2.", "N=3 R=3 W=1 is the best of the measured"} {
			if !strings.Contains(text, want) {
				t.Errorf("the report %.30q lacks %q", text, want)
			}
		}
	}

	if advice.Name != "" {
		t.Errorf("the recommendation has the name %q, although no cell is recommended", advice.Name)
	}
	if !strings.Contains(advice.Command, `{"n_val":3,"r":"quorum","w":"quorum",`) {
		t.Errorf("the command is %s", advice.Command)
	}
	if labels := highlightedLabels(run); len(labels) > 0 {
		t.Errorf("the chart highlights %q", labels)
	}
}
