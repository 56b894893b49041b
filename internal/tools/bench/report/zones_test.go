package report

import (
	"strings"
	"testing"

	"cartwheel/internal/tools/bench/result"
)

// zonesRun returns a run with local quorums, which are stale only across zones, and with majorities.
func zonesRun() *result.Run {
	local := cellWith(1, 1, 1, 2, 490, withFault("partition", 600, 600, 300))
	local.Name, local.OverlapInZone = "local", true
	local.Levels.R, local.Levels.W = result.LocalQuorum, result.LocalQuorum
	run := runOf(local, cellWith(2, 2, 60, 60, 0, withFault("partition", 0, 0, 0)))
	for _, c := range run.Cells {
		for _, s := range []*result.StaleReads{c.StaleReads, &c.Events[0].Availability.StaleReads} {
			s.DivideByZone(0, s.Reads/2)
		}
	}
	return run
}

func TestReportShowsZones(t *testing.T) {
	var out strings.Builder
	if err := Table(&out, zonesRun(), false); err != nil {
		t.Fatal(err)
	}
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"stale, same zone stale, other zone local in zone", "0 of 500 490 of 500", "in zone 100% 100% 0 of 300 300 of 300",
		"Use local.", "Its quorums overlap within each zone.", "With N=3 R=2 W=2, requests lack a quorum during the partition",
		"490 of 500 reads right after a write in another zone", "may be in one zone only",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the report lacks %q:\n%s", want, &out)
		}
	}
	run := zonesRun()
	run.Cells[0].Name = "N=3 R=local_quorum W=local_quorum strict"
	stalest := cellWith(1, 1, 0.3, 0.3, 1000)
	stalest.StaleReads.DivideByZone(500, 500)
	run.Cells = append(run.Cells, stalest)
	page := renderPage(t, run)
	if !strings.Contains(page, "R=local W=local strict: 1.50") {
		t.Error("the marker in the middle of the chart has no label")
	}
	if !strings.Contains(page, "stale, other zone") || !strings.Contains(page, "Stale reads in the same zone") {
		t.Error("the page lacks the stale reads by zone")
	}
}

func TestStaleReadInZonePreventsRecommendation(t *testing.T) {
	for want, change := range map[string]func(*result.Cell){
		"when fallback nodes replace owners": func(c *result.Cell) { c.Events[0].Availability.StaleReads.DivideByZone(1, 300) },
		"must not happen": func(c *result.Cell) {
			withStrictQuorums(c)
			c.Staleness = &result.Staleness{SameZoneStale: 1}
		},
	} {
		local := &zonesRun().Cells[0]
		change(local)
		if got := localQuorumFindings([]*result.Cell{local}); len(got) != 1 || !strings.Contains(got[0].Text, want) {
			t.Errorf("got %v, want %q", got, want)
		}
	}
}

func TestAdviceOnNNamesTheCommand(t *testing.T) {
	two, three := &result.Cell{Levels: result.Levels{N: 2}}, &result.Cell{Levels: result.Levels{N: 3}}
	five := &result.Cell{Levels: result.Levels{N: 5}}
	cluster := result.Cluster{N: 3}
	if got := adviceOnN(cluster, []*result.Cell{five, three}); len(got) != 1 || !strings.Contains(got[0].Text, "cartwheel cluster commit --n 5") {
		t.Errorf("got %v", got)
	}
	for _, cells := range [][]*result.Cell{nil, {two}, {three, two}, {two, three}} {
		if got := adviceOnN(cluster, cells); got != nil {
			t.Errorf("got the needless advice %v", got)
		}
	}
}
