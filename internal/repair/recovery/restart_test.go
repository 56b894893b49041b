package recovery

import (
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/repair/dataloss"
)

var (
	errDisk       = errors.New("the disk has failed")
	allPartitions = []uint16{0, 1, 2, 3}
)

// fakeDisk holds one metadata file.
type fakeDisk struct {
	data   []byte
	err    error
	onSave func() // optional
}

func (d *fakeDisk) Load(string) ([]byte, error) {
	if d.data == nil && d.err == nil {
		return nil, fs.ErrNotExist
	}
	return d.data, d.err
}

func (d *fakeDisk) Save(_ string, data []byte) error {
	if d.onSave != nil {
		d.onSave()
	}
	if d.err == nil {
		d.data = data
	}
	return d.err
}

// fakeTracker already knows that the record "known" is corrupt.
type fakeTracker struct {
	all           bool
	lost, copying []uint16
}

func (f *fakeTracker) IsRecovering(p uint16) bool {
	return f.MayHaveLostData(p) || slices.Contains(f.copying, p)
}

func (f *fakeTracker) MayHaveLostData(p uint16) bool { return f.all || slices.Contains(f.lost, p) }
func (f *fakeTracker) MarkRecovering(p uint16)       { f.lost = append(f.lost, p) }
func (f *fakeTracker) MarkAllRecovering()            { f.all = true }

func (f *fakeTracker) MarkCorrupt(p uint16, name string) {
	if name != "known" {
		f.MarkRecovering(p)
	}
}

func startGuard(t *testing.T, disk *fakeDisk) *Guard {
	g, err := NewGuard(Config{Files: disk, Epochs: &fakeEpochs{}, Grace: &cluster.Grace{}, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	g.Attach(&fakeTracker{})
	return g
}

func wantUnavailable(t *testing.T, when string, g *Guard, want ...uint16) {
	t.Helper()
	if got := g.UnavailablePartitions(len(allPartitions)); !slices.Equal(got, want) {
		t.Errorf("%s: the partitions %v are unavailable, want %v", when, got, want)
	}
}

func TestRecoveryStartsAtOnceAndSurvivesARestart(t *testing.T) {
	for name, c := range map[string]struct {
		mark func(*Guard)
		want []uint16
	}{
		"one partition":    {func(g *Guard) { g.MarkRecovering(0) }, []uint16{0, 2}},
		"all partitions":   {(*Guard).MarkAllRecovering, allPartitions},
		"new corruption":   {func(g *Guard) { g.MarkCorrupt(3, "new") }, []uint16{2, 3}},
		"known corruption": {func(g *Guard) { g.MarkCorrupt(3, "known") }, []uint16{2}},
	} {
		disk := &fakeDisk{}
		g := startGuard(t, disk)
		g.MarkRecovering(2)

		disk.onSave = func() { wantUnavailable(t, name+", during the save", g, c.want...) }
		disk.err = errDisk
		c.mark(g)
		wantUnavailable(t, name+", on a failing disk", g, c.want...)

		// The failed save must not count as done.
		disk.err = nil
		c.mark(g)
		wantUnavailable(t, name+", after a restart", startGuard(t, disk), c.want...)
	}
}

func TestSavedListFollowsTheTracker(t *testing.T) {
	disk := &fakeDisk{}
	g := startGuard(t, disk)
	g.MarkAllRecovering()
	for _, c := range []struct {
		tracker fakeTracker
		want    []uint16
	}{
		{fakeTracker{}, nil},
		{fakeTracker{lost: []uint16{1}}, []uint16{1}},
		{fakeTracker{copying: []uint16{2}}, []uint16{2}},
		{fakeTracker{all: true}, allPartitions},
	} {
		g.tracker = &c.tracker
		g.SaveRecovering(nil)
		wantUnavailable(t, "after a restart", startGuard(t, disk), c.want...)
	}
}

func TestUnreadableStateFileDoesNotEndARecovery(t *testing.T) {
	wantUnavailable(t, "with a corrupt file", startGuard(t, &fakeDisk{data: []byte("{")}), allPartitions...)

	if _, err := NewGuard(Config{Files: &fakeDisk{err: errDisk}}); !errors.Is(err, errDisk) {
		t.Errorf("a read error is reported as %v", err)
	}
}

func TestNodeThatMayLackWritesStartsOnlyWithItsRecoveryOnDisk(t *testing.T) {
	for name, c := range map[string]struct {
		startup Startup
		cause   dataloss.Cause
		want    []uint16
	}{
		"in sync":           {},
		"an empty store":    {Startup{Emptied: true}, dataloss.StoreLost, allPartitions},
		"a lost state file": {Startup{StateFileLost: true}, "", allPartitions},
	} {
		disk := &fakeDisk{}
		g := startGuard(t, disk)
		if cause, err := g.CheckStartup(c.startup); err != nil || cause != c.cause {
			t.Errorf("%s: got %q, %v, want %q", name, cause, err, c.cause)
		}
		wantUnavailable(t, name, g, c.want...)
		wantUnavailable(t, name+", after a restart", startGuard(t, disk), c.want...)
	}

	disk := &fakeDisk{}
	g := startGuard(t, disk)
	disk.err = errDisk
	if _, err := g.CheckStartup(Startup{Emptied: true}); !errors.Is(err, errDisk) {
		t.Errorf("a failure to save is reported as %v", err)
	}
}
