package ageing

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// afterRestarts returns an object that n processes have written.
func afterRestarts(n int, s vclock.Sibling) vclock.Object {
	o := vclock.Object{Siblings: []vclock.Sibling{s}}
	for i := range uint64(n) {
		o.Clock = append(o.Clock, vclock.Dot{Actor: vclock.Actor{Run: i + 1, Epoch: i * i}, Counter: i + 1})
	}
	return o
}

func TestSymptoms(t *testing.T) {
	half := make([]byte, 512<<10)
	typed := crdt.Map.ContentType()
	for name, test := range map[string]struct {
		restarts int
		sibling  vclock.Sibling
		want     Symptom
	}{
		"large plain value": {1, vclock.Sibling{Value: half}, None},
		"half of the limit": {1, vclock.Sibling{Value: half, ContentType: typed}, LargeDataType},
		"below both limits": {499, vclock.Sibling{Value: half[1:], ContentType: typed}, None},
		"old data type":     {500, vclock.Sibling{ContentType: typed}, LongContext},
		"old plain value":   {5000, vclock.Sibling{}, None},
		"tombstone":         {500, vclock.Sibling{Deleted: true}, None},
	} {
		if got := Of(afterRestarts(test.restarts, test.sibling), 0); got != test.want {
			t.Errorf("%s: got %d, want %d", name, got, test.want)
		}
	}
}

func commit(t *Tracker, name string, o vclock.Object) {
	t.Committed(storage.Change{Key: storage.Key{Partition: 7, Name: name}}, vclock.Object{}, o)
}

func TestTrackerIsBoundedAndForgetsExpiredKeys(t *testing.T) {
	tracker := NewTracker(0)
	for i := range 2 * MaxKeys {
		commit(tracker, fmt.Sprint(i), afterRestarts(500, vclock.Sibling{ContentType: crdt.Map.ContentType(), Expiry: 1000}))
	}
	commit(tracker, "0", afterRestarts(500, vclock.Sibling{ContentType: crdt.Map.ContentType()}))

	if got := tracker.Symptoms(time.UnixMilli(999)); len(got) != MaxKeys {
		t.Errorf("the tracker has %d keys", len(got))
	}
	if got := tracker.Symptoms(time.UnixMilli(1000)); len(got) != 1 {
		t.Errorf("after the expiry, the tracker has %v", got)
	}
}

func TestLoadedKeysAreChecked(t *testing.T) {
	aged := afterRestarts(500, vclock.Sibling{ContentType: crdt.Map.ContentType()})
	tracker := NewTracker(0)
	for _, name := range []string{"\xff", "gone", "deleted during the read"} {
		commit(tracker, name, aged)
	}
	data, err := tracker.Save()
	if err != nil {
		t.Fatal(err)
	}

	tracker = NewTracker(0)
	if err := tracker.Load(data); err != nil {
		t.Fatal(err)
	}
	err = tracker.CheckLoaded(func(storage.Key) (vclock.Object, error) { return vclock.Object{}, storage.ErrUnreadable })
	if !errors.Is(err, storage.ErrUnreadable) {
		t.Errorf("with a failing disk, the error is %v", err)
	}

	err = tracker.CheckLoaded(func(k storage.Key) (vclock.Object, error) {
		switch k.Name {
		case "gone":
			return vclock.Object{}, nil
		case "deleted during the read":
			commit(tracker, k.Name, vclock.Object{})
		}
		return aged, nil
	})

	if got := tracker.Symptoms(time.Now()); err != nil || !maps.Equal(got, map[string]Symptom{"\xff": LongContext}) {
		t.Errorf("the tracker has %v, and the error is %v", got, err)
	}
}

func BenchmarkSmallWrite(b *testing.B) {
	tracker := NewTracker(0)
	o := afterRestarts(20, vclock.Sibling{Value: make([]byte, 100)})
	for b.Loop() {
		commit(tracker, "key", o)
	}
}
