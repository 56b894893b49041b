package dataloss

import (
	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/worker"
)

// Worker returns the background job that publishes local incidents and closes repaired ones.
func (t *Tracker) Worker() worker.Worker {
	return worker.Worker{Name: "data-loss", Run: worker.NoError(t.Run), Metrics: t.collectMetrics}
}

func (t *Tracker) collectMetrics() []metric.Sample {
	return []metric.Sample{
		metric.Gauge("data_loss_unacknowledged", "Data-loss reports in the cluster that no operator has acknowledged.",
			float64(len(t.Unacknowledged()))),
	}
}
