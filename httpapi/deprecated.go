package httpapi

import (
	"context"
	"time"

	peers "cartwheel/internal/cluster"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/monitor/timeseries"
	"cartwheel/storage"
)

// Sample appends a row to the time series that the web console shows.
//
// Deprecated: Use the RecordSample method of [Config.Collector].
func (a *API) Sample(now time.Time) { a.collector.RecordSample(now, a.RequestTotals()) }

// Note records an event for the web console.
//
// Deprecated: Use the RecordEvent method of [Config.Collector].
func (a *API) Note(e timeseries.Event) { a.collector.RecordEvent(e) }

// Tell responds to a status request that another member has sent through Node.Ask.
//
// Deprecated: Use [Config.Collector], which serves these requests itself.
func (a *API) Tell(request []byte) ([]byte, error) { return a.collector.ServeStatus(request) }

// newDefaultCollector returns a status collector for a program that sets no [Config.Collector] and
// carries the status messages itself, with Node.Ask and [API.Tell].
func newDefaultCollector(cfg Config) *status.Collector {
	c := status.CollectorConfig{
		Node: cfg.Node, Version: cfg.Version, Logger: cfg.Logger, Usage: cfg.Usage,
		IsUp: func(string) bool { return true }, // Node.Ask skips the members that are down.
		Disk: func() storage.Stats { return diskStatsFromSamples(cfg.Node.Samples()) },
		Call: func(ctx context.Context, uuid string, _ peers.Kind, request []byte) ([]byte, error) {
			response, ok := cfg.Node.Ask(ctx, map[string][]byte{uuid: request})[uuid]
			if !ok {
				return nil, context.DeadlineExceeded
			}
			return response, nil
		},
	}
	if cfg.Reaper != nil {
		c.Reaping = cfg.Reaper.Status
	}
	if cfg.Changes != nil {
		c.Progress = cfg.Changes.Progress
	}
	return status.NewCollector(c)
}

// diskStatsFromSamples extracts the disk sizes from a node's metrics. A missing size is -1.
func diskStatsFromSamples(samples []Sample) storage.Stats {
	valueOf := func(name string) int64 {
		for _, s := range samples {
			if s.Name == name {
				return int64(s.Value)
			}
		}
		return -1
	}
	return storage.Stats{
		TableBytes: valueOf("storage_table_bytes"), FreeBytes: valueOf("storage_free_bytes"),
		FloorBytes: valueOf("storage_floor_bytes"), RecoveryBytes: valueOf("storage_recovery_reserve_bytes"),
	}
}
