package buckets

import (
	"context"
	"testing"
	"testing/synctest"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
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
		if _, err := (&drop{group: g}).deleteWithRetries(t.Context(), "k"); err != nil {
			t.Errorf("after %d reads: %v", c.reads, err)
		}
	})
}
