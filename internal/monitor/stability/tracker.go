package stability

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"sync"
	"time"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/base/metric"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/monitor/health"
)

// File is the metadata file with the times of the node's recent crashes. A node that has never
// crashed has none. Only a warning depends on the file, so its errors are merely logged.
const File = "crashes.json"

// savedCrashes is the content of [File].
type savedCrashes struct {
	Times timeline `json:"times"` // when the node started after each crash
}

// Config holds the inputs of a [Tracker]. All fields are required.
type Config struct {
	Files  datadir.Files
	View   func() *cluster.View // returns nil before the node has a ring
	Logger *slog.Logger
}

// returnKey identifies the returns of one member from one kind of absence.
type returnKey struct {
	uuid    string
	absence transport.Absence
}

// Tracker counts the recent crashes, flaps and restarts. It is safe for concurrent use.
type Tracker struct {
	cfg Config

	mu      sync.Mutex
	crashes timeline
	returns map[returnKey]timeline // only for members that had a recent event at the last RecordReturn
}

// New returns a tracker without any events.
func New(cfg Config) *Tracker {
	return &Tracker{cfg: cfg, returns: map[returnKey]timeline{}}
}

// RecordStart loads the earlier crashes, and adds one if the previous process has crashed. It blocks
// on the disk.
func (t *Tracker) RecordStart(hasCrashed bool) {
	saved, err := datadir.LoadJSON[savedCrashes](t.cfg.Files, File)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.cfg.Logger.Warn("could not load the times of earlier crashes; the node counts its crashes from zero", "err", err)
	}

	now := time.Now()
	crashes := saved.Times.recent(now)
	if hasCrashed {
		crashes = crashes.with(now)
		if err := datadir.SaveJSON(t.cfg.Files, File, savedCrashes{Times: crashes}); err != nil {
			t.cfg.Logger.Warn("could not save the time of the last crash; the next start will not count that crash", "err", err)
		}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.crashes = crashes
}

// RecordReturn implements [transport.Config.OnReturn].
func (t *Tracker) RecordReturn(uuid string, absence transport.Absence) {
	t.mu.Lock()
	defer t.mu.Unlock()

	now := time.Now()
	key := returnKey{uuid, absence}
	t.returns[key] = t.returns[key].with(now)

	maps.DeleteFunc(t.returns, func(_ returnKey, events timeline) bool {
		latest := events[len(events)-1]
		return now.Sub(latest) >= health.StabilityWindow
	})
}

// Report returns the recent counts for the node's health report.
func (t *Tracker) Report() *health.Stability {
	view := t.cfg.View()

	t.mu.Lock()
	defer t.mu.Unlock()

	now := time.Now()
	return &health.Stability{
		Crashes:  len(t.crashes.recent(now)),
		Flaps:    t.countReturnsLocked(view, transport.Flapped, now),
		Restarts: t.countReturnsLocked(view, transport.Restarted, now),
	}
}

// countReturnsLocked returns the recent returns by the member's name. It omits the nodes that have
// been removed from the cluster, because a removal is one remedy for an unstable node.
func (t *Tracker) countReturnsLocked(view *cluster.View, absence transport.Absence, now time.Time) map[string]int {
	if view == nil {
		return nil
	}

	counts := map[string]int{}
	for _, member := range view.Ring.Members() {
		events := t.returns[returnKey{member.UUID, absence}].recent(now)
		if len(events) > 0 && !member.Dead {
			counts[member.Name] = len(events)
		}
	}
	return counts
}

// Metrics returns the samples for /metrics. The flaps are not summed, because one network partition
// interrupts the connections to many members.
func (t *Tracker) Metrics() []metric.Sample {
	report := t.Report()
	mostFlaps := 0
	for _, flaps := range report.Flaps {
		mostFlaps = max(mostFlaps, flaps)
	}

	return []metric.Sample{
		metric.Gauge("recent_crashes", "Starts of this node in the last 30 minutes that did not follow a clean shutdown.",
			float64(report.Crashes)),
		metric.Gauge("recent_flaps", "The most times in the last 30 minutes that one member was unreachable and returned without a restart.",
			float64(mostFlaps)),
	}
}
