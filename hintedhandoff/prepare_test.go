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
		stored, added := blindWrite(1000, 10), blindWrite(1001, 10)
		cfg := w.config()
		cfg.Prepare = func(_ context.Context, owner string, hint Hint) (Prepared, error) {
			calls.Add(1)
			w.storeHint(owner, hint.Name, stored)
			merged, _ := vclock.Merge(hint.Object, stored)
			return Prepared{Stored: merged, Added: added}, nil
		}

		_, stop := startHandoff(t, cfg)
		defer stop()
		advanceTime(time.Minute)

		if w.pending() != 1 || calls.Load() != 1 {
			t.Errorf("%d hints are left after %d calls, want only the hint for b, and one call", w.pending(), calls.Load())
		}
		w.locked(func() {
			if !w.has("a", name, stored) || !w.has("a", name, added) {
				t.Error("the owner lacks an object from the preparation of its hint")
			}
		})
	})
}

func TestSlowPreparationDelaysAPageOnlyOnce(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		names := w.hintsFor("a", 10, 10)

		var isSlow atomic.Bool
		isSlow.Store(true)
		cfg := w.config()
		cfg.Prepare = func(ctx context.Context, _ string, hint Hint) (Prepared, error) {
			if isSlow.Load() {
				<-ctx.Done()
			}
			return Prepared{Stored: hint.Object}, ctx.Err()
		}

		h, stop := startHandoff(t, cfg)
		defer stop()
		h.Wake()
		advanceTime(PrepareTimeout + time.Second)

		w.locked(func() {
			if len(w.replicas["a"]) != len(names) || len(w.hints["a"]) != len(names) {
				t.Errorf("%d hints have arrived and %d are kept, want all", len(w.replicas["a"]), len(w.hints["a"]))
			}
		})

		isSlow.Store(false)
		w.awaitDelivery(time.Minute)
	})
}
