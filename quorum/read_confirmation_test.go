package quorum

import "testing"

func TestNeedsConfirmation(t *testing.T) {
	majority := Receipt{Replicas: 2, Primaries: 2, N: 3}
	local := Receipt{Replicas: 2, Primaries: 2, N: 3, Local: true}
	twoZones := Receipt{Replicas: 4, Primaries: 4, N: 6}
	fallback := Receipt{Replicas: 1, Fallbacks: 1, N: 3}
	owner := Receipt{Replicas: 1, Primaries: 1, N: 3}

	for _, test := range []struct {
		options Options
		perZone bool
		read    Receipt
		want    bool
	}{
		{Options{W: LevelQuorum}, false, majority, false},
		{Options{W: 2, DW: 2, NodeConfirms: 2}, false, majority, false},
		{Options{W: 2, Sloppy: true}, false, Receipt{Replicas: 2, Primaries: 1, Fallbacks: 1, N: 3}, true},
		{Options{W: 3}, false, majority, true},
		{Options{W: 3}, false, Receipt{Replicas: 3, Primaries: 3, N: 3}, true},
		{Options{W: 3}, false, Receipt{Replicas: 3, Primaries: 3, N: 5}, true},
		{Options{W: 1, DW: 3}, false, majority, true},
		{Options{W: 1, NodeConfirms: 3}, false, majority, true},
		{Options{W: LevelAll, DW: 1}, false, majority, true},
		{Options{W: 2, PW: LevelQuorum}, false, majority, true},
		{Options{W: 1, PW: 1}, false, owner, false},
		{Options{W: 1, PW: 1}, false, fallback, true},
		{Options{W: 2}, true, local, false},
		{Options{W: 2}, true, twoZones, true},
		{Options{W: LevelQuorum, DW: 1}, true, twoZones, false},
		{Options{W: LevelLocalQuorum, DW: 3}, false, twoZones, true},
		{Options{W: LevelLocalQuorum}, false, majority, false},
		{Options{W: LevelLocalQuorum, R: LevelQuorum}, false, twoZones, true},
		{Options{W: LevelLocalQuorum, R: LevelQuorum}, true, local, false},
		{Options{W: LevelEachQuorum}, false, twoZones, true},
		{Options{W: LevelEachQuorum}, true, local, true},
		{Options{DW: LevelEachQuorum}, false, twoZones, true},
		{Options{W: LevelEachQuorum, DW: 2, R: LevelEachQuorum}, false, twoZones, false},
	} {
		w := PlannedWrite{Options: test.options, PerZone: test.perZone, Replicas: test.read.N}
		precheck := PlanRead(ForRetry, &w)
		if got := w.NeedsConfirmation(&precheck, test.read); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestPrecheckOfAConditionConfirmsNothing(t *testing.T) {
	for _, o := range []Options{{R: 2, W: 2}, {R: 2, W: 1, Sloppy: true}, {R: 2, W: 1, PW: 1, Sloppy: true}} {
		w := PlannedWrite{Options: o, Replicas: 3}
		precheck := PlanRead(ForCondition, &w)
		if !w.NeedsConfirmation(&precheck, Receipt{Replicas: 2, Primaries: 2, N: 3}) {
			t.Errorf("%+v: the retry relies on a read that has not waited for its repairs", o)
		}
	}
}

func TestConfirmationHasTheQuorumsOfItsWrite(t *testing.T) {
	for write, want := range map[Options]Options{
		{W: 1, PW: 2}:                  {R: LevelQuorum, PR: 2, NodeConfirms: 1},
		{W: 4, Sloppy: true}:           {R: 4, NodeConfirms: 4},
		{W: 2, DW: LevelAll}:           {R: LevelAll, NodeConfirms: LevelAll},
		{W: 2, NodeConfirms: LevelAll}: {R: LevelQuorum, NodeConfirms: LevelAll},
		{W: LevelLocalQuorum, DW: 3}:   {R: LevelLocalQuorum, NodeConfirms: 3},
		{W: 4, DW: LevelEachQuorum}:    {R: LevelEachQuorum, NodeConfirms: 4},

		{W: LevelQuorum, PW: 1, R: LevelAll, PR: 5, WantedR: LevelAll}: {R: LevelQuorum, PR: 1},
	} {
		read := PlanRead(ForConfirmation, &PlannedWrite{Options: write, Replicas: 5})
		got := Options{R: read.R, PR: read.PR, NodeConfirms: read.NodeConfirms, WantedR: read.WantedR, Sloppy: read.Sloppy}

		if got != want || !read.RepairBefore || !read.NotFoundOK || read.IsOptional {
			t.Errorf("the write %+v reads with %+v, want %+v", write, read, want)
		}
	}
}
