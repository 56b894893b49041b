package reap

import (
	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/worker"
)

// Worker returns the background job that reaps tombstones and expired values.
func (r *Reaper) Worker() worker.Worker {
	return worker.Worker{Name: "reap", Run: r.Run, Metrics: r.collectMetrics}
}

func (r *Reaper) collectMetrics() []metric.Sample {
	status, oldestAge := r.Status(), 0.0
	if oldest := status.Leads.Oldest; !oldest.IsZero() {
		oldestAge = max(0, r.cfg.Now().Sub(oldest).Seconds())
	}
	return []metric.Sample{
		metric.Gauge("tombstones", "Tombstones on this node, in the partitions that have been counted so far.", float64(status.Tombstones)),
		metric.Gauge("tombstones_oldest_seconds", "Age of the oldest tombstone in the partitions that this node reaps, or 0 if there is none.",
			oldestAge),
		metric.Gauge("reap_after_seconds", "Minimum time for which this node keeps tombstones (--reap-after), or -1 for never.", status.AfterSeconds),
		metric.Counter("tombstones_reaped_total", "Tombstones and expired records that this node has reaped.", float64(status.Reaped)),
		metric.Counter("records_set_aside_total", "Records moved to a quarantine file because their values were probably deleted on the other nodes.",
			float64(status.SetAside)),
	}
}
