package buckets

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// outOfMemoryCoordinator fails its first reads because the memory budget is exhausted.
type outOfMemoryCoordinator struct {
	keyops.Coordinator
	reads int
}

func (c *outOfMemoryCoordinator) Get(context.Context, quorum.GetRequest) (quorum.GetResult, error) {
	if c.reads++; c.reads <= 2*dropAttempts {
		return quorum.GetResult{}, quorum.ErrQuotaExceeded
	}
	return quorum.GetResult{}, nil
}

// The workers of a drop can exhaust the response budget by themselves, which must not fail the drop.
func TestDropWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &outOfMemoryCoordinator{}
		g := New(Config{Background: &Background{Coordinator: c}})
		g.RegisterRoutes(web.NewRouter(web.Config{}))
		if err := (&drop{group: g}).deleteWithRetries(t.Context(), &scan.Row{Key: "k"}, nil); err != nil {
			t.Errorf("after %d reads: %v", c.reads, err)
		}
	})
}

func TestDropIsPartialIfExpiredValuesRemain(t *testing.T) {
	fail := func(context.Context, ring.Key, time.Time, func(context.Context, string) error) error {
		return errors.New("member n2: the disk has failed")
	}
	d := &drop{group: New(Config{Background: &Background{FreeExpired: fail}})}

	d.freeExpired(t.Context())
	if warning := d.shortfall(); !strings.Contains(warning, "expired values may still take disk space (member n2") {
		t.Errorf("the warning is %q", warning)
	}
}

// busySketchCoordinator has a sketch that is updated between each read and delete.
type busySketchCoordinator struct{ keyops.Coordinator }

func (busySketchCoordinator) Get(context.Context, quorum.GetRequest) (quorum.GetResult, error) {
	return quorum.GetResult{Object: vclock.Record{}.Put(vclock.Write{Value: []byte("state")}, vclock.NewActors(1)).Object}, nil
}

func (busySketchCoordinator) Delete(context.Context, quorum.DeleteRequest) (quorum.DeleteResult, error) {
	return quorum.DeleteResult{}, &quorum.RefusedError{Reason: quorum.OldContext}
}

func TestDropKeepsAKeyWhoseTotalItCannotRemove(t *testing.T) {
	g := New(Config{Background: &Background{Coordinator: busySketchCoordinator{}}})
	g.RegisterRoutes(web.NewRouter(web.Config{}))
	d := &drop{group: g, before: time.Now()}

	if err := d.deleteWithRetries(t.Context(), &scan.Row{Key: "k"}, nil); d.kept.Load() != 1 || err != nil || d.dropped.Load() != 0 {
		t.Errorf("%d keys are kept, the error is %v, and %d keys count as dropped", d.kept.Load(), err, d.dropped.Load())
	}
}
