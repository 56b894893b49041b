package hintedhandoff

import (
	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/worker"
)

// Worker returns the background job that delivers hints to their owners.
func (h *Handoff) Worker() worker.Worker {
	return worker.Worker{Name: "hinted-handoff", Run: h.Run, Metrics: h.collectMetrics}
}

func (h *Handoff) collectMetrics() []metric.Sample {
	return []metric.Sample{
		metric.Counter("hints_delivered_total", "Hints that this node delivered to their owners.", float64(h.Stats().Delivered)),
	}
}
