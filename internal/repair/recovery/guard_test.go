package recovery

import (
	"errors"
	"testing"

	"cartwheel/vclock"
)

var errStale = errors.New("stale")

// fakeEpochs is a store in which corruption has made only the hints and partition 1 stale.
type fakeEpochs struct{ stale bool }

func (e *fakeEpochs) CheckStore() error {
	if e.stale {
		return errStale
	}
	return nil
}

func (e *fakeEpochs) CheckPartition(partition uint16) error {
	if partition != 1 {
		return nil
	}
	return e.CheckStore()
}

func (e *fakeEpochs) MarkReverted([]uint16, bool) error {
	e.stale = true
	return nil
}

func TestIfCurrentFailsIfTheReadUncoversCorruption(t *testing.T) {
	g := &Guard{epochs: &fakeEpochs{}}
	if err := g.IfCurrent(func() error { return nil }); err != nil {
		t.Errorf("current store: %v", err)
	}
	if err := g.IfCurrent(func() error { g.MarkReverted([]uint16{1}, false); return nil }); !errors.Is(err, errStale) {
		t.Errorf("the store became stale during the read: got %v", err)
	}
	if err := g.IfCurrent(func() error { t.Error("read a stale store"); return nil }); !errors.Is(err, errStale) {
		t.Errorf("stale store: got %v", err)
	}
}

func TestStaleHintIsNotMergedIntoACurrentPartition(t *testing.T) {
	g := &Guard{epochs: &fakeEpochs{stale: true}}
	merge := g.WrapHintMerge(func(uint16, string, vclock.Object, func(error)) { t.Error("merged a stale hint") })
	var err error
	merge(2, "name", vclock.Object{}, func(e error) { err = e })
	if !errors.Is(err, errStale) {
		t.Errorf("got %v, want %v", err, errStale)
	}
}
