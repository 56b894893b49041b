package buckets_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/scan"
	. "cartwheel/internal/testkit/apitest"
)

// newWarningAPI returns an API whose lists start their response with a large batch, after a delay, and then
// have one more key. The warning arises after the given number of these two batches.
func newWarningAPI(t *testing.T, warnAfter int) *API {
	c := NewCluster(t)
	batches := [][]string{slices.Repeat([]string{strings.Repeat("k", 4000)}, 100), {"last"}}
	c.OnList = func(_ context.Context, q scan.Query, visit func([]string) error) error {
		for i, batch := range batches {
			q.MayMissWrites.Store(i >= warnAfter)
			time.Sleep(2 * time.Second)
			if err := visit(batch); err != nil {
				return err
			}
		}
		time.Sleep(time.Second)
		q.MayMissWrites.Store(true)
		return nil
	}
	return c.NewAPI(t)
}

func TestListWarnsOnceInItsHeaderOrBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for warnAfter := range 3 {
			a := newWarningAPI(t, warnAfter)
			for _, path := range []string{"keys?keys=true", "keys?keys=stream", "index/$bucket/b", "index/$bucket/b?stream=true"} {
				resp := Do(a, "GET", "/buckets/b/"+path, "")
				inHeader := strings.Count(resp.Header.Get("X-Cartwheel-Warning"), coverage.MissedWritesWarning)
				inBody := strings.Count(ReadText(t, resp), `],"warning":"`)
				if inHeader+inBody != 1 || (inHeader == 1) != (warnAfter == 0) {
					t.Errorf("%s after %d batches: %d warnings in the header, and %d in the body", path, warnAfter, inHeader, inBody)
				}
			}
		}
	})
}
