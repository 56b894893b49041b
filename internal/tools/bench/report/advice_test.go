package report

import (
	"strings"
	"testing"
	"unicode/utf8"

	"cartwheel/internal/tools/bench/result"
)

func renderText(t *testing.T, run *result.Run, width int) string {
	t.Helper()
	var out strings.Builder
	if err := TableForWidth(&out, run, false, width); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// perZoneRun has two zones of n nodes, in which local quorums and each_quorum serve all probes of a fault.
func perZoneRun(n int, kind string, nodes ...string) *result.Run {
	majority := n/2 + 1
	run := runOf(cellWith(majority, majority, 1, 2, 0), cellWith(majority, 2*majority, 1, 60, 0))
	run.Cluster = result.Cluster{Members: 2 * n, Local: true, Zones: map[string]int{"a": n, "b": n},
		Nodes: []result.Node{{Name: "a1", Zone: "a"}, {Name: "b1", Zone: "b"}}}

	for i, w := range []string{result.LocalQuorum, result.EachQuorum} {
		c := &run.Cells[i]
		c.Name = result.NameOfN(n, true) + " R=local_quorum W=" + w
		c.Levels = result.Levels{N: n, R: result.LocalQuorum, W: w, PerZone: true}
		c.Overlap = w == result.EachQuorum
		c.OverlapInZone = !c.Overlap
		withFault(kind, 600, 600, 0)(c)
		c.Events[0].Nodes = nodes
	}
	return run
}

func TestAdviceAfterFailures(t *testing.T) {
	weakest := cellWith(1, 1, 1, 1, 9, withFault("cut", 600, 600, 582), withMajority)
	cutOff := runOf(weakest, cellWith(2, 2, 9, 9, 0, withFault("cut", 400, 400, 0), withMajority))

	diverged := runOf(weakest, cellWith(2, 2, 9, 9, 0, withFault("cut", 600, 600, 300), withMajority))
	diverged.Cluster.Members = 5

	twoKilled := threeOrFiveRun(11)
	twoKilled.Cells[1] = cellWith(1, 1, 99, 99, 0, withFault("kill", 600, 600, 0))

	degraded := runOf(cellWith(1, 2, 1, 1, 0), cellWith(1, 3, 1, 1, 0), cellWith(2, 2, 2, 2, 0))
	degraded.Cluster.Down = []string{"n3"}
	degraded.Cluster.Unreachable = []string{"http://n3:8098"}

	undecided := perZoneRun(3, "kill", "a1", "b1")
	undecided.Cells[0].Overlap = true
	undecided.Cells[0].OverlapInZone = false
	withMachineLoad(0.9, 0)(&undecided.Cells[0])

	twoDown := runOf(cellWith(1, 2, 9, 9, 0), cellWith(2, 2, 9, 9, 0))
	twoDown.Cluster.Members = 5
	twoDown.Cluster.Down = []string{"n4", "n5"}

	zoneDown := runOf(twoDown.Cells...)
	zoneDown.Cluster.Members = 9
	zoneDown.Cluster.Zones = map[string]int{"a": 3, "b": 3, "c": 3}
	zoneDown.Cluster.Down = []string{"c1", "c2", "c3"}

	fewSamples := perZoneRun(3, "partition", "b1", "b2", "b3")
	fewSamples.Cells[0].StaleReads = new(result.NewStaleReads(49, 100))
	fewSamples.Cells[0].StaleReads.DivideByZone(0, 51)
	fewSamples.Cells[1].StaleReads.DivideByZone(0, 51)

	lucky := runOf(weakest, cellWith(2, 2, 9, 9, 0, withFault("partition", 400, 400, 0), withMajority))
	lucky.Cluster.Members = 5
	lucky.Cells[1].Events[0].Nodes = []string{"n4", "n5"}

	for name, tc := range map[string]struct {
		run   *result.Run
		says  []string
		omits string
	}{
		"the majority side decides": {cutOff, []string{"Use N=3 R=2 W=2.", "on the majority side during the cut",
			"N=3 R=1 W=1 served both sides of the network partition. However, 582 of 600 reads were stale"}, "missing keys"},
		"sloppy quorums diverge":       {diverged, []string{"the partition caused stale reads", "use strict quorums"}, "curl"},
		"one owner remains":            {twoKilled, []string{"Use N=3 R=2 W=2.", "Reads of missing keys, such as a new cart, can fail", "reads can be stale"}, "one zone"},
		"one kill in each zone":        {perZoneRun(3, "kill", "a1", "b1"), []string{"2 failures in one zone can stop these quorums"}, "missing keys"},
		"the same on a busy machine":   {undecided, []string{"cannot judge", "2 failures in one zone"}, "curl"},
		"a zone is cut off":            {perZoneRun(3, "partition", "b1", "b2", "b3"), []string{"Use N=3 per zone R=local_quorum W=local_quorum."}, "majority side"},
		"local quorums of one replica": {perZoneRun(1, "kill", "b1"), []string{"only less safe quorums survived"}, "curl"},
		"two owners are down":          {twoDown, []string{"Use N=3 R=2 W=2.", "With more than 1 failed owner, reads can be stale"}, "cannot be met"},
		"two owners are cut off":       {lucky, []string{"Use N=3 R=2 W=2.", "With more than 1 failed owner, reads can be stale"}, "cannot be met"},
		"one of three zones is down":   {zoneDown, []string{"Use N=3 R=2 W=2."}, "cannot be met"},
		"safer quorums were stopped":   {perZoneRun(3, "partition", "b1", "b2", "b3"), []string{"at least as safe"}, "tolerate fewer failures"},
		"only the other zone is stale": {fewSamples, []string{"49 of 49 reads right after a write in another zone"}, "49 of 100"},
		"writes need every zone":       {perZoneRun(3, "kill", "b1"), []string{"Requests with each_quorum fail while any zone is unreachable"}, "missing keys"},
		"a node is down": {degraded, []string{"Use N=3 R=2 W=2.", "Warning: The run left out http://n3:8098",
			"Warning: The quorums of N=3 R=1 W=3 cannot be met with n3 down."}, "--during"},
	} {
		text := strings.Join(strings.Fields(renderText(t, tc.run, 0)), " ")
		for _, want := range tc.says {
			if !strings.Contains(text, want) {
				t.Errorf("%s: the report lacks %q: %s", name, want, text)
			}
		}
		if strings.Contains(text, tc.omits) {
			t.Errorf("%s: the report has %q: %s", name, tc.omits, text)
		}
	}
}

// Only the command may be wider than the terminal, because it must stay one line to be copied.
func TestReportFitsTheTerminalAndKeepsItsFigures(t *testing.T) {
	for _, run := range []*result.Run{classicRun(), bothWritesRun(), zonesRun(), threeOrFiveRun(11), perZoneRun(3, "kill", "a1", "b1")} {
		for _, width := range []int{60, 80, 100} {
			text, command, _ := strings.Cut(renderText(t, run, width), "  curl ")
			if strings.Count(command, "\n") != 1 {
				t.Errorf("the report does not end with the command, but with %q", command)
			}
			for line := range strings.SplitSeq(text, "\n") {
				if utf8.RuneCountInString(line) > width {
					t.Errorf("a line exceeds %d columns: %s", width, line)
				}
			}

			for _, tbl := range append(summaryTables(run), faultTable(run), roundsTable(run)) {
				for _, row := range tbl.Rows {
					for i, entry := range row {
						isShown := strings.Contains(text, entry) && strings.Contains(text, tbl.Header[i])
						if tbl.IsNumeric(i) && !isShown {
							t.Errorf("%d columns: the report lacks %s %s", width, tbl.Header[i], entry)
						}
					}
				}
			}
		}
	}
}
