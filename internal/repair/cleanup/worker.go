package cleanup

import (
	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/worker"
)

// Worker returns the background job that transfers misplaced records to their owners.
func (c *Cleaner) Worker() worker.Worker {
	return worker.Worker{Name: "cleanup", Run: c.Run, Metrics: c.collectMetrics}
}

func (c *Cleaner) collectMetrics() []metric.Sample {
	status := c.Status()
	return []metric.Sample{
		metric.Gauge("strays", "Misplaced records: records on this node that are waiting to be transferred to their owners.", float64(status.Records)),
		metric.Counter("strays_handed_over_total", "Misplaced records deleted from this node after all their owners had stored them.",
			float64(status.Transferred)),
	}
}
