package status

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/monitor/health"
	"cartwheel/internal/monitor/timeseries"
	"cartwheel/internal/repair/reap"
	"cartwheel/ring"
	"cartwheel/storage"
)

// CacheTTL is the time for which the members' responses are reused, so that many open consoles cause
// no more requests than one.
const CacheTTL = time.Second

// LocalNode is the state of the node that a [Collector] runs on. [Monitor] implements it.
type LocalNode interface {
	Ring() *ring.Ring
	Status() Snapshot
	Repair() Repair
}

// CollectorConfig holds the inputs of a [Collector]. The functions must be safe for concurrent use.
type CollectorConfig struct {
	Node    LocalNode
	Version string // the version of the binary; "dev" if empty
	Call    cluster.Call
	Logger  *slog.Logger

	// IsUp reports whether a member is up, and is therefore worth a status request.
	IsUp func(uuid string) bool
	// Report returns the local health report. Only [Collector.Register] needs it.
	Report func() (health.Report, error)

	// The remaining functions are optional. Without one, its figures are reported as unknown.
	Usage    func() Usage
	Disk     func() storage.Stats
	Reaping  func() reap.Status
	Progress func() Progress
}

// Collector serves this node's status to the other members, and collects and caches theirs. It also
// holds the local time series. It is safe for concurrent use, and has no goroutine of its own.
type Collector struct {
	cfg      CollectorConfig
	series   timeseries.Log
	process  *prometheus.Registry // reads the start time and the memory of this process
	reports  reportCache
	statuses statusCache
	// lagging is the UUID of the member that AreInSync has last found not to be in sync.
	lagging atomic.Pointer[string]
}

// NewCollector returns a collector with empty caches. A node uses the one from [Monitor.Collector].
func NewCollector(cfg CollectorConfig) *Collector {
	cfg.Version = cmp.Or(cfg.Version, "dev")
	c := &Collector{cfg: cfg, process: prometheus.NewRegistry(), reports: reportCache{turn: make(chan struct{}, 1)}}
	c.process.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return c
}

// Register makes s serve the other members' probes, and their requests for this node's health report and status.
func (c *Collector) Register(s *rpc.Server) {
	probeEndpoint.Handle(s, func(context.Context, string, rpc.None) (rpc.None, error) { return rpc.None{}, nil })
	reportEndpoint.Handle(s, func(context.Context, string, rpc.None) (health.Report, error) {
		return c.cfg.Report()
	})
	statusEndpoint.Handle(s, func(_ context.Context, _ string, req statusRequest) (statusResponse, error) {
		return c.localStatus(req), nil
	})
}

// ServeStatus responds to an encoded status request, for a caller that has no [rpc.Server].
func (c *Collector) ServeStatus(payload []byte) ([]byte, error) {
	req, err := statusEndpoint.Request.Decode(payload)
	if err != nil {
		return nil, err
	}
	return statusEndpoint.Response.Encode(c.localStatus(req))
}

// RecordSample appends a row with the activity since the previous call to the local time series.
// totals holds the counters of the HTTP requests, to which RecordSample adds those of the
// coordinator and of repair.
func (c *Collector) RecordSample(now time.Time, totals timeseries.Totals) {
	stats, repair := c.cfg.Node.Status().Quorum, c.cfg.Node.Repair()
	totals.Missed = int64(stats.Unsatisfied + stats.Timeouts)
	totals.Repaired = int64(stats.ReadRepairs) + repair.Mended
	totals.Hints = repair.countHints()
	c.series.Add(now, totals)
}

// RecordEvent adds an event to the local time series.
func (c *Collector) RecordEvent(e timeseries.Event) { c.series.AddEvent(e) }

// localStatus builds this node's response to a status request. It blocks if the disk hangs.
func (c *Collector) localStatus(req statusRequest) statusResponse {
	resp := statusResponse{Info: c.localInfo()}
	if c.cfg.Progress != nil {
		resp.Change = new(c.cfg.Progress())
	}
	resp.Rows, resp.Events = c.series.Since(req.Since)
	return resp
}

// localInfo describes this node's process, disk and data. It blocks if the disk hangs.
func (c *Collector) localInfo() NodeInfo {
	local, r := c.cfg.Node.Status(), c.cfg.Node.Ring()
	info := NodeInfo{
		Version: c.cfg.Version, ReadOnlyReason: local.Fenced, Incarnations: local.Runs,
		Unresponsive: []string{}, Repair: c.cfg.Node.Repair().ForDisplay(r),
	}
	if r != nil {
		for _, m := range r.Members() {
			if current := local.Members[m.UUID]; current.Alive && current.Silent {
				info.Unresponsive = append(info.Unresponsive, m.Name)
			}
		}
	}
	if c.cfg.Usage != nil {
		usage := c.cfg.Usage()
		info.Keys, info.DataBytes = nilIfNegative(usage.Keys), &usage.DataBytes
	}
	if c.cfg.Reaping != nil {
		if reaping := c.cfg.Reaping(); reaping.Counted {
			info.Tombstones = &reaping.Tombstones
		}
	}
	if c.cfg.Disk != nil {
		disk := c.cfg.Disk()
		info.DiskUsed, info.DiskFree = nilIfNegative(float64(disk.TableBytes+disk.BlobBytes)), nilIfNegative(float64(disk.FreeBytes))
		info.DiskReserve = nilIfNegative(float64(disk.FloorBytes))
		info.DiskRecoveryReserve = nilIfNegative(float64(disk.RecoveryBytes))
	}
	info.Started, info.Memory = c.readProcessStats()
	return info
}

// readProcessStats returns the start time of this process in Unix seconds, and its resident memory in
// bytes. A result is nil if the platform does not provide it.
func (c *Collector) readProcessStats() (started, memory *float64) {
	families, err := c.process.Gather()
	if err != nil {
		c.cfg.Logger.Warn("cannot read this node's metrics", "err", err)
	}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			switch family.GetName() {
			case "process_start_time_seconds":
				started = nilIfNegative(m.GetGauge().GetValue())
			case "process_resident_memory_bytes":
				memory = nilIfNegative(m.GetGauge().GetValue())
			}
		}
	}
	return started, memory
}

// nilIfNegative returns a pointer to v, or nil if v is negative, which components use for "unknown".
func nilIfNegative[T int64 | float64](v T) *T {
	if v < 0 {
		return nil
	}
	return &v
}
