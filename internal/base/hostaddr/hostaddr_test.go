package hostaddr

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// staticLookup resolves every name to the given addresses.
func staticLookup(ips ...string) Lookup {
	return func(context.Context, string) (addrs []netip.Addr, _ error) {
		for _, ip := range ips {
			addrs = append(addrs, netip.MustParseAddr(ip))
		}
		return addrs, nil
	}
}

func numberedIPs(n int) (ips []string) {
	for i := range n {
		ips = append(ips, fmt.Sprintf("10.0.%d.%d", i/256, i%256))
	}
	return ips
}

func TestKindsOfAddresses(t *testing.T) {
	for addr, want := range map[string]struct{ name, loopback, remote bool }{
		"db1:1": {name: true}, "localhost:1": {loopback: true}, "127.0.1.1:1": {loopback: true}, "[::1]:1": {loopback: true},
		"[::ffff:127.0.0.1]:1": {loopback: true}, "[2001:db8::1]:1": {remote: true}, "0.0.0.0:1": {}, ":1": {}, "db1": {},
	} {
		if IsName(addr) != want.name || IsLoopback(addr) != want.loopback || IsRemote(addr) != want.remote {
			t.Errorf("%s: name %v, loopback %v, remote %v; want %+v", addr, IsName(addr), IsLoopback(addr), IsRemote(addr), want)
		}
	}
}

func TestAdvertisableOrder(t *testing.T) {
	got, err := staticLookup("127.0.1.1", "fe80::1", "0.0.0.0", "fd00::1", "::ffff:10.0.0.2", "10.0.0.1", "10.0.0.2").Advertisable(t.Context(), "db:1")
	if want := "[10.0.0.2:1 10.0.0.1:1 [fd00::1]:1 [fe80::1]:1 127.0.1.1:1]"; err != nil || fmt.Sprint(got) != want {
		t.Errorf("got %v, %v; want %s", got, err, want)
	}
}

func TestManyAddressesAreSampled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ips, tried := numberedIPs(100), map[string]bool{}
		for range 60 {
			first, _ := staticLookup(ips...).Expand(t.Context(), "db:1")
			rand.Shuffle(len(ips), func(i, j int) { ips[i], ips[j] = ips[j], ips[i] })
			second, _ := staticLookup(ips...).Expand(t.Context(), "db:1")
			slices.Sort(first)
			if slices.Sort(second); len(first) != MaxAddresses || !slices.Equal(first, second) {
				t.Fatalf("two lookups in one minute returned %v and %v", first, second)
			}
			for _, addr := range first {
				tried[addr] = true
			}
			time.Sleep(time.Minute)
		}
		if len(tried) != len(ips) {
			t.Errorf("only %d of %d addresses were used in an hour", len(tried), len(ips))
		}
	})
}

func TestEachVisitsEveryAddressOnce(t *testing.T) {
	var mu sync.Mutex
	var got []string
	staticLookup("10.0.0.1", "fd00::1").Each(t.Context(), []string{"a:1", "10.0.0.1:1", "b:1", "10.0.0.2:1"}, func(addr string, _ error) {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, addr)
	})
	if slices.Sort(got); !slices.Equal(got, []string{"10.0.0.1:1", "10.0.0.2:1", "[fd00::1]:1"}) {
		t.Errorf("visited %v", got)
	}
}

type fakeConn struct {
	net.Conn
	closed bool
}

func (c *fakeConn) Close() error { c.closed = true; return nil }

func TestDialGetsPastDeadAddresses(t *testing.T) {
	for _, dead := range []int{0, 1, 2, MaxAddresses - 1} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			live := new(fakeConn)
			conn, err := staticLookup(append(numberedIPs(dead), "fd00::1")...).Dial(ctx, "tcp", "db:1", func(ctx context.Context, _, addr string) (net.Conn, error) {
				if addr == "[fd00::1]:1" {
					return live, nil
				}
				<-ctx.Done()
				return nil, ctx.Err()
			})
			if conn != live || err != nil || ctx.Err() != nil {
				t.Errorf("after %d dead addresses: %v, %v", dead, conn, err)
			}
		})
	}
}

func TestDialClosesLateConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conns := map[string]*fakeConn{"10.0.0.0:1": {}, "10.0.0.1:1": {}}
		_, err := staticLookup(numberedIPs(2)...).Dial(t.Context(), "tcp", "db:1", func(_ context.Context, _, addr string) (net.Conn, error) {
			time.Sleep(time.Second)
			return conns[addr], nil
		})
		if first, second := conns["10.0.0.0:1"], conns["10.0.0.1:1"]; err != nil || first.closed || !second.closed {
			t.Errorf("error %v; first closed: %v; second closed: %v", err, first.closed, second.closed)
		}
	})
}

// The client retries a write only if the error is a dial error.
func TestDialErrors(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	}
	for _, lookup := range []Lookup{staticLookup(), staticLookup(numberedIPs(3)...)} {
		_, err := lookup.Dial(t.Context(), "tcp", "db:1", refuse)
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
			t.Errorf("got %v, want a dial error", err)
		}
	}
}

func TestListenFindsTheLocalAddress(t *testing.T) {
	for local, want := range map[string]error{"10.0.0.2:1": nil, "10.0.0.9:1": syscall.EADDRNOTAVAIL} {
		_, err := staticLookup(numberedIPs(3)...).Listen("db:1", func(_, addr string) (net.Listener, error) {
			if addr != local {
				return nil, syscall.EADDRNOTAVAIL
			}
			return nil, nil
		})
		if !errors.Is(err, want) {
			t.Errorf("on the machine of %s: got %v, want %v", local, err, want)
		}
	}
}
