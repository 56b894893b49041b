package antientropy

import (
	"time"

	"cartwheel/internal/base/metric"
	"cartwheel/internal/base/worker"
)

// Worker returns the background job that builds the Merkle trees and runs anti-entropy sessions.
func (m *Manager) Worker() worker.Worker {
	return worker.Worker{Name: "anti-entropy", Run: m.Run, Metrics: m.collectMetrics}
}

func (m *Manager) collectMetrics() []metric.Sample {
	stats, status := m.Stats(), m.Status()
	return []metric.Sample{
		metric.Counter("antientropy_exchanges_total", "Anti-entropy sessions that this node started and the peer responded to.", float64(stats.Exchanges)),
		metric.Counter("antientropy_exchanges_failed_total", "Anti-entropy sessions that this node started and the peer rejected or did not respond to.",
			float64(stats.Failed)),
		metric.Counter("antientropy_repaired_keys_total", "Keys repaired by anti-entropy, on this node and on its peers.",
			float64(stats.RepairedHere+stats.RepairedThere)),
		metric.Counter("antientropy_bytes_total", "Bytes sent and received in anti-entropy sessions.", float64(stats.BytesIn+stats.BytesOut)),
		metric.Counter("antientropy_scans_total", "Partition scans to build a Merkle tree.", float64(stats.Rebuilds)),
		metric.Counter("antientropy_scanned_records_total", "Records that anti-entropy sessions scanned to find differing keys.", float64(stats.Scanned)),
		metric.Counter("antientropy_drift_total", "Merkle trees that did not match the stored records.", float64(stats.Drift)),
		metric.Gauge("antientropy_last_verified_seconds",
			"Time since anti-entropy checked the least recently verified partition, or -1 if some partition has not been verified yet.",
			status.secondsSinceVerified()),
		metric.Gauge("partitions_dirty", "Partition replicas on other nodes that are known to be missing writes and need repair.", float64(len(status.Dirty))),
		metric.Gauge("partitions_uncompared",
			"Partition replicas on other nodes that anti-entropy has not verified since a node last went down or came up.",
			float64(status.Never)),
		metric.Gauge("partitions_rebuilding", "Partitions whose Merkle tree is being built.", float64(status.Rebuilding)),
		metric.Gauge("transfers_active", "Partitions that this node still has to copy or verify for a membership change.",
			float64(m.Copying().Partitions)),
	}
}

// secondsSinceVerified returns the age of the least recent verification of a partition, or -1 if
// some partition has not been verified.
func (s Status) secondsSinceVerified() float64 {
	switch {
	case s.Never > 0:
		return -1
	case len(s.Verified) == 0:
		return 0
	}
	return max(0, time.Since(s.Oldest).Seconds())
}

// Worker returns the background job that scrubs the store.
func (s *Scrubber) Worker() worker.Worker {
	return worker.Worker{Name: "scrub", Run: worker.NoError(s.Run), Metrics: s.collectMetrics}
}

func (s *Scrubber) collectMetrics() []metric.Sample {
	status := s.Status()
	return []metric.Sample{
		metric.Counter("scrub_damage_total", "Corrupt tables and records found by the scrub.", float64(status.Found)),
		metric.Gauge("scrub_progress", "Completed fraction of the current scrub, from 0 to 1.",
			float64(status.Round.Done)/float64(max(1, status.Partitions))),
		metric.Gauge("scrub_age_seconds", "Time since the last complete scrub finished, or since the first scrub started if none has finished.",
			status.Age().Seconds()),
		metric.Gauge("scrub_unrepaired", "Corrupt tables and records that have been found but not yet repaired.", float64(status.Unrepaired)),
	}
}
