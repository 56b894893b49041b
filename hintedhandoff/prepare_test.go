package hintedhandoff

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/vclock"
)

func TestPreparedHintIsSentAndDeleted(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		name := w.hintsFor("a", 1, 10)[0]
		w.hintsFor("b", 1, 10)
		w.dead["b"] = true

		var calls atomic.Int64
		added := blindWrite(1000, 10)
		cfg := w.config()
		cfg.Prepare = func(_ context.Context, owner string, hint Hint) vclock.Object {
			calls.Add(1)
			w.storeHint(owner, hint.Name, added)
			merged, _ := vclock.Merge(hint.Object, added)
			return merged
		}

		_, stop := startHandoff(t, cfg)
		defer stop()
		advanceTime(time.Minute)

		if w.pending() != 1 || calls.Load() != 1 {
			t.Errorf("%d hints are left after %d calls, want only the hint for b, and one call", w.pending(), calls.Load())
		}
		w.locked(func() {
			if !w.has("a", name, added) {
				t.Error("the owner lacks the object that was added to its hint")
			}
		})
	})
}
