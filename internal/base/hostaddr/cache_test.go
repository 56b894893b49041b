package hostaddr

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// dnsReply is what a fake name server returns for every name.
type dnsReply struct {
	delay time.Duration
	ip    string
	err   error
}

func (r dnsReply) lookup(ctx context.Context, _ string) ([]netip.Addr, error) {
	select {
	case <-time.After(r.delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if r.err != nil {
		return nil, r.err
	}
	return []netip.Addr{netip.MustParseAddr(r.ip)}, nil
}

func TestCacheFollowsANameThroughOutages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow, deadline = 5 * time.Second, 2 * time.Second
		deleted := &net.DNSError{IsNotFound: true}
		var reply atomic.Pointer[dnsReply]
		var keepDeleted atomic.Bool
		c := NewCache(func(ctx context.Context, host string) ([]netip.Addr, error) {
			return reply.Load().lookup(ctx, host)
		}, keepDeleted.Load)
		defer c.Close()

		for _, step := range []struct {
			name        string
			reply       dnsReply
			keepDeleted bool
			want        string
			wait        time.Duration
		}{
			{"the first lookup is too slow", dnsReply{slow, "::1", nil}, false, "[]", deadline},
			{"that lookup has outlived its caller", dnsReply{slow, "::2", nil}, false, "[::1]", slowLookup},
			{"a slow lookup has found the move", dnsReply{time.Hour, "::9", nil}, false, "[::2]", slowLookup},
			{"a fast lookup applies at once", dnsReply{ip: "::3"}, false, "[::3]", 0},
			{"the server fails", dnsReply{err: &net.DNSError{IsTemporary: true}}, false, "[::3]", 0},
			{"a deleted name is kept", dnsReply{err: deleted}, true, "[::3]", 0},
			{"a deleted name is forgotten", dnsReply{err: deleted}, false, "[]", 0},
			{"a failing name delays nobody", dnsReply{slow, "::4", nil}, false, "[]", slowLookup},
		} {
			reply.Store(&step.reply)
			keepDeleted.Store(step.keepDeleted)
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			ips, err := c.Lookup(ctx, "db")
			cancel()

			namesDNS := errors.As(err, new(*net.DNSError))
			if fmt.Sprint(ips) != step.want || time.Since(start) != step.wait || namesDNS != (ips == nil) {
				t.Errorf("%s: got %v and %v after %v, want %s after %v", step.name, ips, err, time.Since(start), step.want, step.wait)
			}
			time.Sleep(lookupTimeout)
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running atomic.Int64
		c := NewCache(func(ctx context.Context, host string) ([]netip.Addr, error) {
			running.Add(1)
			defer running.Add(-1)
			return dnsReply{delay: time.Second, ip: "::1"}.lookup(ctx, host)
		}, nil)

		for i := range maxCachedNames + 10 {
			c.Prefetch("popular:1", fmt.Sprintf("db%d:1", i))
		}
		synctest.Wait()
		if running.Load() != maxCachedNames {
			t.Errorf("%d lookups are running", running.Load())
		}

		time.Sleep(time.Minute)
		c.Prefetch("db0:1")
		time.Sleep(time.Minute)
		c.Prefetch("new:1")
		c.Close()
		if len(c.entries) != maxCachedNames || c.entries["new"] == nil || c.entries["db0"] == nil {
			t.Errorf("the cache has %d entries, or lacks a recent name", len(c.entries))
		}
		if running.Load() != 0 {
			t.Errorf("%d lookups have outlived Close", running.Load())
		}
	})
}

func TestClosingACacheInterruptsNoCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCache(dnsReply{delay: 5 * time.Second, ip: "::1"}.lookup, nil)
		time.AfterFunc(time.Second, c.Close)

		for _, when := range []string{"during", "after"} {
			if ips, err := c.Lookup(t.Context(), "db"); err != nil || len(ips) != 1 {
				t.Errorf("%s Close: got %v and %v", when, ips, err)
			}
		}
	})
}
