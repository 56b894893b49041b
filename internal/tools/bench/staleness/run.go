package staleness

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strconv"
	"time"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// Config is what to measure.
type Config struct {
	load.Access // of at least two nodes, and of a bucket that keeps one value of each key
	// N, R and W are what the queries and the bucket's properties come to, for the prediction:
	// R with pr, W with pw and dw taken into account.
	N, R, W int
	Members int // of the cluster
	// Cycle is the expected time of one write and one read. A slower cluster gets more probes, so that it also gives
	// enough samples. It may be zero.
	Cycle time.Duration
	For   time.Duration
	Seed  uint64
}

const (
	clients    = 16 // the least number of concurrent probes, and the number in the second part
	maxClients = 96
	// usualCycle is the time of a write and a read up to which the least number of probes is enough.
	usualCycle = 10 * time.Millisecond
	valueBytes = 100
	versions   = 10 // the greatest k of a result
)

// delays returns those between an acknowledgement and a read.
func delays() (all []time.Duration) {
	for _, us := range []int{0, 100, 200, 500, 1000, 2000, 5000, 10_000, 20_000, 50_000, 100_000} {
		all = append(all, time.Duration(us)*time.Microsecond)
	}
	return all
}

// run is one measurement under way.
type run struct {
	Config
	delays []time.Duration // rising
	id     string          // begins the run's keys, which no other run has
	pages  *http.Client    // for what is not measured
}

func newRun(c Config) *run {
	return &run{Config: c, delays: delays(), id: "staleness-" + strconv.FormatInt(time.Now().UnixNano(), 36), pages: c.Pages()}
}

// Run measures a cluster. It blocks for Config.For, or until ctx ends. It fails if no probe got a response.
func Run(ctx context.Context, c Config) (*result.Staleness, error) { return newRun(c).measure(ctx) }

// probes returns the number of concurrent probes of the first part.
func probes(cycle time.Duration) int {
	return int(min(max(clients*cycle/usualCycle, clients), maxClients))
}

// immediately is the longest mean delay, in microseconds, of reads that count as sent right after the write.
const immediately = 50

// Immediate counts the stale reads among those that were sent right after the write was acknowledged.
func Immediate(s *result.Staleness) result.StaleReads {
	if len(s.Times) == 0 || s.Times[0].Delay > immediately {
		return result.CountStale(0, 0)
	}
	return result.CountStale(s.Times[0].Reads-s.Times[0].Fresh, s.Times[0].Reads)
}

func (r *run) measure(ctx context.Context) (*result.Staleness, error) {
	defer r.pages.CloseIdleConnections()
	first := r.fetchSamples(ctx)
	times := r.times(ctx, r.For*3/5)
	second := r.fetchSamples(ctx)
	missed := r.versions(ctx, r.For*2/5)
	third := r.fetchSamples(ctx)

	during := between(first, second, r.N)
	s := &result.Staleness{Writes: times.writes + missed.writes, Errors: maps.Clone(times.errors), Samples: during.count(),
		Times: r.freshness(times, during), Versions: r.ages(missed, between(second, third, r.N))}
	for kind, n := range missed.errors {
		s.Errors[kind] += n
	}
	if ctx.Err() == nil && len(s.Times) == 0 {
		return nil, fmt.Errorf("all probes failed: %v", s.Errors)
	}
	return s, ctx.Err()
}

// freshness returns the first part's result, without delays that no probe had.
func (r *run) freshness(t *tally, s samples) (all []result.Freshness) {
	f := r.forecast(t, s)
	for i := range t.bins {
		if b := &t.bins[i]; b.reads > 0 {
			mean := micros(b.waited) / float64(b.reads)
			all = append(all, result.Freshness{Delay: mean, Reads: b.reads, Fresh: b.fresh, Predicted: f.fresh(b.delays)})
		}
	}
	return all
}

// ages returns the second part's result.
func (r *run) ages(t *tally, s samples) []result.Age {
	predicted := r.forecast(t, s).versions(r.Seed)
	all := make([]result.Age, versions+1)
	var reads, within int64
	for _, n := range t.missed {
		reads += n
	}
	for k := range all {
		within += t.missed[k]
		all[k] = result.Age{K: k, Reads: reads, Fresh: within, Predicted: predicted[k]}
	}
	return all
}
