package staleness

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// Config describes a staleness measurement.
type Config struct {
	// Access must name at least two nodes, and a bucket that keeps only one value for each key.
	load.Access
	// N, R and W are the effective numbers of replicas, which the prediction needs. R takes pr into
	// account, and W takes pw and dw into account.
	N, R, W int
	Members int // number of nodes in the cluster
	// Zoned says that R or W is a zone quorum, which the model does not cover. Overlap says that every read quorum
	// intersects every write quorum, as zone quorums may even without R+W>N.
	Zoned, Overlap bool
	// Cycle is the expected time of one write plus one read. A slower cluster gets more probers, so
	// that it also yields enough samples. Cycle may be zero.
	Cycle time.Duration
	For   time.Duration
	Rate  float64 // the most requests per second, or 0 for no limit
	Seed  uint64
}

const (
	baseProbers = 16 // the minimum in the first phase, and the number in the second
	maxProbers  = 96
	// baseCycle is the longest Config.Cycle for which baseProbers probers are enough.
	baseCycle  = 10 * time.Millisecond
	valueBytes = 100
	maxK       = 10 // the largest k for which k-staleness is reported
)

// defaultDelays returns the delays between an acknowledgement and a read that the first phase
// tests, in ascending order.
func defaultDelays() (all []time.Duration) {
	for _, us := range []int{0, 100, 200, 500, 1000, 2000, 5000, 10_000, 20_000, 50_000, 100_000} {
		all = append(all, time.Duration(us)*time.Microsecond)
	}
	return all
}

// run is the state of one measurement.
type run struct {
	Config
	delays     []time.Duration // ascending
	keyPrefix  string          // unique to this run
	httpClient *http.Client    // fetches the latency samples

	immediateReads atomic.Int64 // the reads of the first phase that were sent right after their write

	immediateTurns, delayedTurns atomic.Int64 // see nextPair
}

func newRun(c Config) *run {
	return &run{Config: c, delays: defaultDelays(), keyPrefix: "staleness-" + strconv.FormatInt(time.Now().UnixNano(), 36), httpClient: c.HTTPClient()}
}

// Run measures stale reads on a cluster, with keys that it writes into the bucket and does not
// delete. It blocks for Config.For, or up to three times as long if it has too few samples, or until ctx
// is canceled. It fails if the first phase had errors and no successful probe. If the probes were
// only too slow to finish, or lacked a quorum, the result has no samples.
func Run(ctx context.Context, c Config) (*result.Staleness, error) { return newRun(c).runPhases(ctx) }

// ShortestRun returns the Config.For, in whole seconds, with which the first phase can be extended until
// it has enough samples. The rate must be positive.
func ShortestRun(rate float64) time.Duration {
	// A sample takes almost four requests, and the first phase may last 2.4 times Config.For.
	return time.Duration(math.Ceil(2*result.MinSamples/rate)) * time.Second
}

// proberCount returns the number of concurrent probers in the first phase. The number grows in
// proportion to cycle, from baseProbers up to maxProbers.
func proberCount(cycle time.Duration) int {
	return int(min(max(baseProbers*cycle/baseCycle, baseProbers), maxProbers))
}

// maxImmediateDelay is the longest mean delay, in microseconds, at which reads count as sent right
// after the write.
const maxImmediateDelay = 50

// ImmediateStaleReads counts the stale reads among those that were sent right after the write was acknowledged.
// If byZone is set, it also divides the counts by zone.
func ImmediateStaleReads(s *result.Staleness, byZone bool) result.StaleReads {
	var f result.Freshness
	if len(s.Times) > 0 && s.Times[0].Delay <= maxImmediateDelay {
		f = s.Times[0]
	}
	stale := result.NewStaleReads(f.Reads-f.Fresh, f.Reads)
	if byZone {
		stale.DivideByZone(f.SameZoneReads-f.SameZoneFresh, f.SameZoneReads)
	}
	return stale
}

// runPhases measures staleness first in time and then in versions, and fetches the nodes' latency
// samples before and after each phase for the predictions. It fails like [Run].
func (r *run) runPhases(ctx context.Context) (*result.Staleness, error) {
	defer r.httpClient.CloseIdleConnections()
	first := r.fetchSamples(ctx)
	times := r.measureTimes(ctx, r.For*3/5)
	second := r.fetchSamples(ctx)
	missed := r.measureVersions(ctx, r.For*2/5)
	third := r.fetchSamples(ctx)

	during := samplesBetween(first, second, r.N)
	s := &result.Staleness{Writes: times.writes + missed.writes, Errors: maps.Clone(times.errors), Samples: during.totalCount(),
		Times: r.timeResults(times, during), Versions: r.versionResults(missed, samplesBetween(second, third, r.N))}
	s.SameZoneStale = times.withinZone.countStale() + missed.withinZone.countStale()
	for kind, n := range missed.errors {
		s.Errors[kind] += n
	}
	lacksQuorum := times.errors["503"]+times.errors["timeout"] > 0
	if ctx.Err() == nil && len(s.Times) == 0 && len(times.errors) > 0 && !lacksQuorum {
		return nil, fmt.Errorf("all probes failed: %v", s.Errors)
	}
	return s, ctx.Err()
}

// timeResults returns the measured and predicted freshness for each delay of the first phase. It
// omits delays without reads.
func (r *run) timeResults(t *tally, s samples) []result.Freshness {
	all := []result.Freshness{} // The JSON has a list even without reads.
	f := r.newPredictor(t, s)
	for i := range t.bins {
		if b := &t.bins[i]; b.reads > 0 {
			mean := toMicros(b.totalDelay) / float64(b.reads)
			all = append(all, result.Freshness{Delay: mean, Reads: b.reads, Fresh: b.fresh, Predicted: f.freshProbability(b.delays),
				SameZoneReads: t.withinZone.bins[i].reads, SameZoneFresh: t.withinZone.bins[i].fresh})
		}
	}
	return all
}

// versionResults returns the measured and predicted k-staleness of the second phase, for each k
// from 0 to maxK.
func (r *run) versionResults(t *tally, s samples) []result.VersionLag {
	if r.Rate > 0 { // The model assumes continuous writers, so it must not predict from these samples.
		s = samples{}
	}
	predicted := r.newPredictor(t, s).versionProbabilities(r.Seed)
	all := make([]result.VersionLag, maxK+1)
	var reads, within int64
	for _, n := range t.missed {
		reads += n
	}
	for k := range all {
		within += t.missed[k]
		all[k] = result.VersionLag{K: k, Reads: reads, Fresh: within, Predicted: predicted[k]}
	}
	return all
}
