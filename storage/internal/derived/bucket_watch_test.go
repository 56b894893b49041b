package derived

import (
	"testing"

	"cartwheel/ring"
)

func TestBucketWatch(t *testing.T) {
	log, d := &changeLog{}, &Data{}
	d.mu.logs = map[string]*changeLog{"scope": log}
	watch := func(bucket string) *BucketWatch {
		_, w, _ := d.WatchBucket("scope", bucket)
		return w
	}
	publish := func(state ChangeLog, buckets ...string) {
		update := logUpdate{ChangeLog: state, names: []string{"\xffinvalid"}}
		for _, bucket := range buckets {
			update.names = append(update.names, ring.Key{Type: "t", Bucket: bucket, Key: "k"}.Name())
		}
		d.PublishLogs(map[*changeLog]logUpdate{log: update})
	}
	expect := func(what string, w *BucketWatch, wantWoken bool, wantThrough uint64) {
		t.Helper()
		isWoken := false
		select {
		case <-w.Changed():
			isWoken = true
		default:
		}
		if through := w.Stop(); isWoken != wantWoken || through != wantThrough {
			t.Errorf("%s: got %t and %d, want %t and %d", what, isWoken, through, wantWoken, wantThrough)
		}
	}

	stopped, first, second, quiet, last := watch("a"), watch("a"), watch("a"), watch("b"), watch("c")
	unnamed := watch("")
	publish(ChangeLog{End: 10}, "other")
	expect("an invalid name", unnamed, false, 10)
	expect("an entry of another bucket", stopped, false, 10)

	publish(ChangeLog{End: 20}, "other", "a")
	publish(ChangeLog{End: 30}, "a")
	publish(ChangeLog{End: 30, Horizon: 30})
	expect("entries of the bucket", first, true, 10)
	expect("another watch of that bucket", second, true, 10)
	expect("a trim", quiet, false, 30)

	_, changed, _ := d.ChangeLog("scope")
	log.wakeAllLocked()
	select {
	case <-changed:
	default:
		t.Error("a reader of the whole log was not woken")
	}
	expect("a discarded log", last, true, 30)
	if len(log.watches) != 0 {
		t.Errorf("the log still has the watches %v", log.watches)
	}

	if _, _, ok := d.WatchBucket("unknown", "a"); ok {
		t.Error("a scope without a log can be watched")
	}
	d.mu.resets++
	if _, _, ok := d.WatchBucket("scope", "a"); ok {
		t.Error("a log can be watched during a reset")
	}
}
