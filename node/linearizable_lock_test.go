package node

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
)

// All times in this file are simulated.

const lockBucketPath = "/types/locks/buckets/b"

var jobLock = client.Key{Type: "locks", Bucket: "b", Key: "job"}

func (env *testEnv) lockClient(t *testing.T, m *testNode) *client.Client {
	c, err := client.New(client.Config{HTTPClient: env.http, Endpoints: []string{m.Self().HTTP}})
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestBucketTTLDoesNotShortenALease(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startWithLocks(1)[0]
		c := env.lockClient(t, m)
		lease, err := c.Lock(t.Context(), jobLock, 30*time.Second)
		must(t, err)
		m.want(http.StatusNoContent, "PUT", lockBucketPath+"/props", `{"props":{"ttl":"2s"}}`, "Content-Type", "application/json")
		put := func(key string, header ...string) (warning string) {
			header = append(header, "Content-Type", "text/plain")
			return m.want(http.StatusNoContent, "PUT", lockBucketPath+"/keys/"+key, "v", header...).header.Get("X-Cartwheel-Warning")
		}
		if warning := put("lease", "If-None-Match", "*", "X-Cartwheel-Expires", "+30s"); !strings.Contains(warning, "ttl") {
			t.Errorf("a lease that outlives the bucket's ttl has the warning %q", warning)
		}
		if warning := put("unconditional", "X-Cartwheel-Expires", "+30s") + put("without-expiry", "If-None-Match", "*"); warning != "" {
			t.Errorf("other writes have the warning %q", warning)
		}
		m.want(http.StatusOK, "POST", lockBucketPath+"/batch", `{"op":"put","key":"batch","value":"v","if_none_match":"*","expires":"+30s"}`,
			"Content-Type", "application/x-ndjson")

		time.Sleep(15 * time.Second) // The lock is renewed after 10 seconds.
		if second, err := c.TryLock(t.Context(), jobLock, time.Minute); !errors.Is(err, client.ErrLocked) {
			must(t, err)
			t.Errorf("a second client has acquired the lock, and its Unlock returns %v", second.Unlock(t.Context()))
		}
		must(t, lease.Unlock(t.Context()))
		for key, status := range map[string]int{"lease": 200, "batch": 200, "unconditional": 404, "without-expiry": 404} {
			m.want(status, "GET", lockBucketPath+"/keys/"+key, "")
		}
	})
}

func TestDropWarnsAboutLocks(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		m := env.startWithLocks(1)[0]
		for path, want := range map[string]bool{lockBucketPath: true, "/buckets/b": false} {
			if got := m.want(http.StatusOK, "DELETE", path+"?confirm=b", "").header.Get("X-Cartwheel-Warning"); strings.Contains(got, "lock") != want {
				t.Errorf("the drop of %s has the warning %q", path, got)
			}
		}
	})
}
