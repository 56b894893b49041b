package stability

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/monitor/health"
	"cartwheel/ring"
)

// oneFile is a data directory that holds only [File].
type oneFile struct {
	data    []byte
	saveErr error
}

func (f *oneFile) Load(string) ([]byte, error) {
	if f.data == nil {
		return nil, fs.ErrNotExist
	}
	return f.data, nil
}

func (f *oneFile) Save(_ string, data []byte) error {
	if f.saveErr == nil {
		f.data = data
	}
	return f.saveErr
}

// start returns the tracker of a new process that has no ring, and the log of its start.
func start(files *oneFile, hasCrashed bool) (*Tracker, string) {
	var log strings.Builder
	tracker := New(Config{Files: files, View: func() *cluster.View { return nil }, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	tracker.RecordStart(hasCrashed)
	return tracker, log.String()
}

func TestCrashesOutlastRestartsUntilTheyExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var files oneFile
		if _, log := start(&files, false); files.data != nil || log != "" {
			t.Errorf("a first start has saved %q, and logged %q", files.data, log)
		}
		for range 3 {
			start(&files, true)
			time.Sleep(5 * time.Minute)
		}

		tracker, _ := start(&files, false)
		time.Sleep(11 * time.Minute)
		for want := 3; want >= 0; want-- {
			if got := tracker.Report().Crashes; got != want {
				t.Errorf("got %d crashes, want %d", got, want)
			}
			time.Sleep(5 * time.Minute)
		}
	})
}

func TestFileErrorsAreLogged(t *testing.T) {
	for want, files := range map[string]*oneFile{
		"could not load": {data: []byte("{")},
		"could not save": {saveErr: errors.New("the disk is full")},
	} {
		tracker, log := start(files, true)
		if got := tracker.Report().Crashes; got != 1 || !strings.Contains(log, want) {
			t.Errorf("got %d crashes and the log %q, want 1 and %q", got, log, want)
		}
	}
}

func TestTimelineIsBounded(t *testing.T) {
	now := time.Now()
	var events timeline
	for range maxEvents + 1 {
		now = now.Add(time.Second)
		events = events.with(now)
	}

	if len(events) != maxEvents || events[maxEvents-1] != now {
		t.Errorf("got %d events, which end at %v instead of %v", len(events), events[len(events)-1], now)
	}
	if left := events.recent(now.Add(-24 * time.Hour)); len(left) != 0 {
		t.Errorf("%d events count after the clock was set back by a day", len(left))
	}
}

func TestReturnsAreCountedForCurrentMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		doc := ring.Document{Cluster: "c", Version: 1, Partitions: 2, N: 1, Tokens: 8}
		for _, name := range []string{"a", "b"} {
			doc.Members = append(doc.Members, ring.Member{UUID: "uuid-" + name, Name: name, Weight: 1, Status: ring.StatusMember})
		}
		r, err := ring.New(doc)
		if err != nil {
			t.Fatal(err)
		}
		tracker := New(Config{View: func() *cluster.View { return &cluster.View{Ring: r} }})

		for _, name := range []string{"a", "a", "b", "removed", "removed", "removed"} {
			tracker.RecordReturn("uuid-"+name, transport.Flapped)
		}
		tracker.RecordReturn("uuid-b", transport.Restarted)

		report := tracker.Report()
		if !maps.Equal(report.Flaps, map[string]int{"a": 2, "b": 1}) || !maps.Equal(report.Restarts, map[string]int{"b": 1}) {
			t.Errorf("got %+v", report)
		}
		if flaps := tracker.Metrics()[1]; flaps.Name != "recent_flaps" || flaps.Value != 2 {
			t.Errorf("got %+v, want the 2 flaps of one member", flaps)
		}

		time.Sleep(health.StabilityWindow)
		if report := tracker.Report(); len(report.Flaps)+len(report.Restarts) != 0 {
			t.Errorf("expired events count: %+v", report)
		}
		tracker.RecordReturn("uuid-a", transport.Flapped)
		if len(tracker.returns) != 1 {
			t.Errorf("expired events stay in memory: %v", tracker.returns)
		}
	})
}
