package bulk

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

func TestImportRaisesTheLimitOnce(t *testing.T) {
	for name, hasOlderMember := range map[string]bool{"a late property": false, "an older member": true} {
		t.Run(name, func(t *testing.T) {
			var raises, puts atomic.Int64
			srv := startServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				w.Header().Set("X-Cartwheel-Receipt", "n=3")
				isRaise := strings.HasSuffix(r.URL.Path, "/props")
				if isRaise {
					raises.Add(1)
				}
				switch {
				case isRaise && hasOlderMember:
					http.Error(w, "upgrade n2", http.StatusServiceUnavailable)
				case !isRaise && puts.Add(1) == 1:
					w.WriteHeader(http.StatusRequestEntityTooLarge)
				default:
					w.WriteHeader(http.StatusNoContent)
				}
			}))
			to, err := client.New(client.Config{Endpoints: []string{srv.URL}, Retries: -1, Timeout: time.Minute})
			if err != nil {
				t.Fatal(err)
			}
			defer to.Close()

			b := bucketImport{Importer: &Importer{Client: to}, to: &storer{client: to, bucket: client.Bucket{Name: "b"}}}
			if !hasOlderMember {
				b.RetryFor = time.Minute
			}
			c := keyCopy{to: b.to, key: b.to.bucket.Key("k"), limit: b.newValueLimit(t.Context(), map[string]any{"max_value_bytes": 1})}
			for range 2 {
				err := b.retryTransient(t.Context(), func() error { return c.put(t.Context(), client.Value{Body: []byte("ab")}, client.PutOptions{}) })
				if (err != nil) != hasOlderMember || b.suggestsOutage(t.Context(), err) || raises.Load() != 1 {
					t.Errorf("got %v after %d changes of the property", err, raises.Load())
				}
			}
		})
	}
}

func TestImportHoldsFewLargeObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := bucketImport{Importer: &Importer{Workers: 32}, to: &storer{}, largeSlots: make(chan struct{}, maxLargeCopies)}
		var held atomic.Int64
		attempt := func(ctx context.Context, _ *keyCopy) error {
			if ctx.Value(largeResponseKey{}) == nil {
				return errResponseTooLarge
			}
			defer held.Add(-1)
			if held.Add(1) > maxLargeCopies {
				return errors.New("too many large objects are in memory")
			}
			time.Sleep(time.Second)
			return nil
		}
		if err := b.processKeys(t.Context(), make([]rankedKey, 100), attempt, func(_ *keyCopy, err error) error { return err }); err != nil {
			t.Error(err)
		}
	})
}
