package bulk

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

// Another worker is served for six times RetryFor, and the cluster refuses this one for that long.
func TestImportOutlastsAnOverloadWhileItMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &Importer{RetryFor: 10 * time.Second}
		end := time.Now().Add(time.Minute)
		var other sync.WaitGroup
		defer other.Wait()
		other.Go(func() {
			for ; time.Now().Before(end); time.Sleep(time.Second) {
				if err := m.retryTransient(t.Context(), func() error { return nil }); err != nil {
					t.Error(err)
				}
			}
		})

		refusals := 0
		err := m.retryTransient(t.Context(), func() error {
			if time.Now().After(end) {
				return nil
			}
			refusals++
			return client.ErrOverloaded
		})
		if err != nil || refusals > 60 {
			t.Errorf("got %v after %d refusals in a minute", err, refusals)
		}
	})
}

func TestImportGivesUpIfEverythingIsRefused(t *testing.T) {
	for _, retryFor := range []time.Duration{0, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			m := &Importer{RetryFor: retryFor}
			start := time.Now()
			err := m.retryTransient(t.Context(), func() error { return fmt.Errorf("%w: %w", new(client.QuorumError), client.ErrOverloaded) })

			if took := time.Since(start); !errors.Is(err, client.ErrOverloaded) || took < retryFor || took > retryFor*11/10 {
				t.Errorf("with RetryFor %v, got %v after %v", retryFor, err, took)
			}
		})
	}
}
