package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// All times in this file are simulated.

const lockBucketPath = "/types/locks/buckets/b"

var jobLock = client.Key{Type: "locks", Bucket: "b", Key: "job"}

func lockClient(env *nodetest.Env, t *testing.T, m *nodetest.Node) *client.Client {
	c, err := client.New(client.Config{HTTPClient: env.HTTP, Endpoints: []string{m.Self().HTTP}})
	nodetest.Must(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

func TestBucketTTLDoesNotShortenALease(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := startWithLocks(env, 1)[0]
		c := lockClient(env, t, m)
		lease, err := c.Lock(t.Context(), jobLock, 30*time.Second)
		nodetest.Must(t, err)
		m.Want(http.StatusNoContent, "PUT", lockBucketPath+"/props", `{"props":{"ttl":"2s"}}`, "Content-Type", "application/json")
		put := func(key string, header ...string) (warning string) {
			header = append(header, "Content-Type", "text/plain")
			return m.Want(http.StatusNoContent, "PUT", lockBucketPath+"/keys/"+key, "v", header...).Header.Get("X-Cartwheel-Warning")
		}
		if warning := put("lease", "If-None-Match", "*", "X-Cartwheel-Expires", "+30s"); !strings.Contains(warning, "ttl") {
			t.Errorf("a lease that outlives the bucket's ttl has the warning %q", warning)
		}
		if warning := put("unconditional", "X-Cartwheel-Expires", "+30s") + put("without-expiry", "If-None-Match", "*"); warning != "" {
			t.Errorf("other writes have the warning %q", warning)
		}
		m.Want(http.StatusOK, "POST", lockBucketPath+"/batch", `{"op":"put","key":"batch","value":"v","if_none_match":"*","expires":"+30s"}`,
			"Content-Type", "application/x-ndjson")

		time.Sleep(15 * time.Second) // The lock is renewed after 10 seconds.
		if second, err := c.TryLock(t.Context(), jobLock, time.Minute); !errors.Is(err, client.ErrLocked) {
			nodetest.Must(t, err)
			t.Errorf("a second client has acquired the lock, and its Unlock returns %v", second.Unlock(t.Context()))
		}
		nodetest.Must(t, lease.Unlock(t.Context()))
		for key, status := range map[string]int{"lease": 200, "batch": 200, "unconditional": 404, "without-expiry": 404} {
			m.Want(status, "GET", lockBucketPath+"/keys/"+key, "")
		}
	})
}

func TestDropWarnsAboutLocks(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := startWithLocks(env, 1)[0]
		for path, want := range map[string]bool{lockBucketPath: true, "/buckets/b": false} {
			if got := m.Want(http.StatusOK, "DELETE", path+"?confirm=b", "").Header.Get("X-Cartwheel-Warning"); strings.Contains(got, "lock") != want {
				t.Errorf("the drop of %s has the warning %q", path, got)
			}
		}
	})
}

// Each client asks for the lock again as soon as it has released it, and first tries without waiting, as the command does.
func TestNoWaiterStarves(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := startWithLocks(env, 1)[0]
		c := lockClient(env, t, m)
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		turns := make([]int, 8)
		var clients sync.WaitGroup
		for i := range turns {
			clients.Go(func() {
				for ctx.Err() == nil {
					lease, err := c.TryLock(ctx, jobLock, time.Minute)
					if errors.Is(err, client.ErrLocked) {
						lease, err = c.Lock(ctx, jobLock, time.Minute)
					}
					if err == nil {
						turns[i]++
						time.Sleep(100 * time.Millisecond)
						err = lease.Unlock(t.Context())
					}
					if err != nil && ctx.Err() == nil {
						t.Error(err)
					}
				}
			})
		}
		clients.Wait()
		t.Log("acquisitions of each client:", turns)
		if slices.Min(turns) < 2 {
			t.Error("a client has starved")
		}
	})
}

func TestLockNamesItsHolderAndOutlivesItsWaiters(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := startWithLocks(env, 1)[0]
		c := lockClient(env, t, m)
		lease, err := c.Lock(t.Context(), jobLock, time.Minute)
		nodetest.Must(t, err)
		nodetest.WantContains(t, m.Want(http.StatusOK, "GET", lockBucketPath+"/keys/job", ""), fmt.Sprintf(" pid=%d", os.Getpid()))
		// This is the request of a client that knows nothing about reservations.
		m.Want(http.StatusPreconditionFailed, "PUT", lockBucketPath+"/keys/job", "v", "Content-Type", "text/plain", "If-None-Match", "*")

		waitInVain := func(c *client.Client) {
			ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
			defer cancel()
			if _, err := c.Lock(ctx, jobLock, time.Minute); !errors.Is(err, client.ErrLocked) {
				t.Fatalf("Lock returned %v", err)
			}
			nodetest.Must(t, lease.Unlock(t.Context()))
		}
		waitInVain(c)
		lease, err = c.TryLock(t.Context(), jobLock, time.Minute)
		nodetest.Must(t, err)

		crashing, err := client.New(client.Config{HTTPClient: &http.Client{Transport: withoutDeletes{env.HTTP.Transport}}, Endpoints: []string{m.Self().HTTP}})
		nodetest.Must(t, err)
		defer crashing.Close()
		waitInVain(crashing)
		start := time.Now()
		lease, err = c.Lock(t.Context(), jobLock, time.Minute)
		nodetest.Must(t, err)
		if waited := time.Since(start); waited < time.Second || waited > 6*time.Second {
			t.Errorf("an abandoned reservation blocked the lock for %v", waited)
		}
		nodetest.Must(t, lease.Unlock(t.Context()))
	})
}

// withoutDeletes keeps a client from cleaning up, as if it had crashed.
type withoutDeletes struct{ http.RoundTripper }

func (w withoutDeletes) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodDelete {
		return nil, errors.New("the client has crashed")
	}
	return w.RoundTripper.RoundTrip(r)
}
