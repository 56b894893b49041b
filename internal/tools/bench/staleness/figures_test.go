package staleness

import (
	"reflect"
	"testing"
	"time"

	"cartwheel/internal/tools/bench/result"
)

func checkEqual[T any](t *testing.T, name string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %+v\nwant %+v", name, got, want)
	}
}

func TestMergeAddsCountsAndWeighsMeansByReads(t *testing.T) {
	got := Merge([]*result.Staleness{{
		Writes: 1, Samples: 2, SameZoneStale: 3, Errors: map[string]int64{"503": 4},
		Times: []result.Freshness{
			{Delay: 4, Reads: 100, Fresh: 50, Predicted: 0.25, SameZoneReads: 7, SameZoneFresh: 5},
			{Delay: 1000, Reads: 8, Fresh: 6, Predicted: noPrediction},
		},
		Versions: []result.VersionLag{{Reads: 30, Fresh: 11, Predicted: 0.5}, {K: 1, Reads: 30, Fresh: 13, Predicted: 1}},
	}, {
		Writes: 10, Samples: 20, SameZoneStale: 30, Errors: map[string]int64{"503": 40, "timeout": 50},
		Times: []result.Freshness{
			{Delay: 8, Reads: 300, Fresh: 200, Predicted: 0.75, SameZoneReads: 70, SameZoneFresh: 60},
			{Delay: 210, Reads: 3, Fresh: 2, Predicted: 0.5},
			{Delay: 1100, Reads: 2, Fresh: 1, Predicted: 1},
		},
		Versions: []result.VersionLag{{Reads: 10, Fresh: 7, Predicted: 0.25}, {K: 1, Reads: 10, Fresh: 9, Predicted: noPrediction}},
	}})

	got.Versions = got.Versions[:2]
	checkEqual(t, "the merged rounds", got, &result.Staleness{
		Writes: 11, Samples: 22, SameZoneStale: 33, Errors: map[string]int64{"503": 44, "timeout": 50},
		Times: []result.Freshness{
			{Delay: 7, Reads: 400, Fresh: 250, Predicted: 0.625, SameZoneReads: 77, SameZoneFresh: 65},
			{Delay: 210, Reads: 3, Fresh: 2, Predicted: 0.5},
			{Delay: 1020, Reads: 10, Fresh: 7, Predicted: noPrediction},
		},
		Versions: []result.VersionLag{{Reads: 40, Fresh: 18, Predicted: 0.4375}, {K: 1, Reads: 40, Fresh: 22, Predicted: noPrediction}},
	})
}

// scaledTally returns a tally in which each figure is a number of its own times n.
func scaledTally(n int64) *tally {
	return &tally{
		writes: 2 * n,
		bins: []delayBin{{
			reads: 10 * n, fresh: 7 * n, totalDelay: time.Duration(40*n) * time.Microsecond, delays: []float64{float64(4 * n)},
		}},
		missed: [maxK + 2]int64{0: 11 * n, 1: 5 * n, maxK + 1: n},
		errors: map[string]int64{"503": 6 * n},
		gets:   []float64{float64(8 * n)},
		puts:   []float64{float64(9 * n)},
	}
}

func TestTalliesOfProbersAddUp(t *testing.T) {
	got := scaledTally(1)
	got.merge(scaledTally(10))

	want := scaledTally(11)
	want.bins[0].delays = []float64{4, 40}
	want.gets = []float64{8, 80}
	want.puts = []float64{9, 90}
	checkEqual(t, "the merged tallies", got, want)
}

func TestFiguresOfATally(t *testing.T) {
	r := &run{Config: Config{N: 3, R: 2, W: 2}}
	all := scaledTally(10)
	all.withinZone = scaledTally(1)
	checkEqual(t, "stale reads of both phases", all.countStale(), 30+50+10)

	versions := r.versionResults(all, samples{})
	checkEqual(t, "no missed version", versions[0], result.VersionLag{Reads: 170, Fresh: 110, Predicted: 1})
	checkEqual(t, "the most missed versions", versions[maxK], result.VersionLag{K: maxK, Reads: 170, Fresh: 160, Predicted: 1})

	times := r.timeResults(all, samples{})
	checkEqual(t, "times", times, []result.Freshness{{Delay: 4, Reads: 100, Fresh: 70, Predicted: 1, SameZoneReads: 10, SameZoneFresh: 7}})

	stale := ImmediateStaleReads(&result.Staleness{Times: times}, true)
	checkEqual(t, "the same zone", stale.SameZone, &result.StaleReads{Stale: 3, Reads: 10})
	checkEqual(t, "other zones", stale.OtherZone, &result.StaleReads{Stale: 27, Reads: 90})
}
