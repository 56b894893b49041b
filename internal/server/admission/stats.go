package admission

import (
	"time"

	"cartwheel/internal/base/metric"
)

// Totals counts the requests of one kind since the node has started.
type Totals struct {
	Waits         uint64 // the waits that have ended in any way
	WaitTime      time.Duration
	Refused       uint64 // with ErrOverloaded
	RefusedForKey uint64 // with ErrHotKey
	Abandoned     uint64 // with ErrAbandoned
}

// Stats describes the requests of one kind.
type Stats struct {
	Totals
	Kind    Kind
	Limit   int // how many requests may run at once
	Running int
	Waiting int
}

// Stats returns the figures of all kinds, indexed by Kind.
func (c *Controller) Stats() []Stats {
	c.lock()
	defer c.unlock()

	all := make([]Stats, numKinds)
	for kind, l := range c.lanes {
		all[kind] = Stats{Totals: l.totals, Kind: l.gate.kind, Limit: l.slots(&l.gate), Running: l.gate.running, Waiting: l.waiting}
	}
	return all
}

// Metrics returns the samples for /metrics. The receiver may be nil, and then has none.
func (c *Controller) Metrics() []metric.Sample {
	if c == nil {
		return nil
	}

	var all []metric.Sample
	for _, stats := range c.Stats() {
		for _, sample := range stats.samples() {
			sample.Labels = map[string]string{"kind": stats.Kind.String()}
			all = append(all, sample)
		}
	}
	return all
}

func (s Stats) samples() []metric.Sample {
	return []metric.Sample{
		metric.Gauge("admission_limit", "Requests that may run at once.", float64(s.Limit)),
		metric.Gauge("admission_running", "Requests that have started and not finished.", float64(s.Running)),
		metric.Gauge("admission_waiting", "Requests that are waiting for their turn.", float64(s.Waiting)),
		metric.Counter("admission_waits_total", "Finished waits for a turn.", float64(s.Waits)),
		metric.Counter("admission_wait_seconds_total", "Time that requests have waited for their turn.", s.WaitTime.Seconds()),
		metric.Counter("admission_refused_total", "Requests that were refused because of an overload.", float64(s.Refused)),
		metric.Counter("admission_hot_key_refused_total", "Requests that were refused because of a hot key.", float64(s.RefusedForKey)),
		metric.Counter("admission_abandoned_total", "Requests whose client or timeout ended their wait.", float64(s.Abandoned)),
	}
}
