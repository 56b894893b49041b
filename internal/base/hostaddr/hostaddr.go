// Package hostaddr resolves, dials and listens on addresses whose host is a name.
//
// A name can have several IP addresses, such as one for each pod of a headless Kubernetes service, or one for IPv4 and one for
// IPv6. Any of them can be dead, and they change over time. The package therefore considers all of them. A [Cache] supplies
// earlier addresses only while the name servers are slow or failing.
//
// The Go client imports this package, so it must use only the standard library.
package hostaddr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// MaxAddresses limits the addresses that are used for one name. If a name has more, a different sample is used each minute,
// so that dead addresses cannot hide the live ones forever.
const MaxAddresses = 32

// Lookup returns the IP addresses of a host name. A nil Lookup uses the system's resolver.
type Lookup func(ctx context.Context, host string) ([]netip.Addr, error)

// IsName reports whether the host of addr is a host name other than localhost. It returns false for
// an IP address and for a malformed addr.
func IsName(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	if err != nil || host == "" || IsLoopback(addr) {
		return false
	}
	_, err = netip.ParseAddr(host)
	return err != nil
}

// IsLoopback reports whether the host of addr is localhost or a loopback IP address. It does not resolve names.
func IsLoopback(addr string) bool {
	host, _, _ := net.SplitHostPort(addr)
	ip, _ := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || ip.Unmap().IsLoopback()
}

// IsRemote reports whether addr is an IP address and port on another machine. It returns false if it cannot tell.
func IsRemote(addr string) bool {
	a, err := netip.ParseAddrPort(addr)
	if err != nil || IsLoopback(addr) || a.Addr().IsUnspecified() {
		return false
	}
	local, err := net.InterfaceAddrs()
	return err == nil && !slices.ContainsFunc(local, func(l net.Addr) bool {
		network, ok := l.(*net.IPNet)
		return ok && network.IP.Equal(a.Addr().AsSlice())
	})
}

// Resolve returns 1 to MaxAddresses distinct addresses for a host:port, in the resolver's order.
func (l Lookup) Resolve(ctx context.Context, addr string) ([]netip.AddrPort, error) {
	host, service, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	port, err := net.DefaultResolver.LookupPort(ctx, "tcp", service)
	if err != nil {
		return nil, err
	}
	ips, err := l.lookupIPs(ctx, host)
	if err != nil {
		return nil, err
	}
	var addrs []netip.AddrPort
	seen := map[netip.Addr]bool{}
	for _, ip := range ips {
		if ip = ip.Unmap(); !seen[ip] {
			seen[ip] = true
			addrs = append(addrs, netip.AddrPortFrom(ip, uint16(port)))
		}
	}
	if len(addrs) == 0 {
		return nil, unusableAddressError(addr)
	}
	return sampleAddresses(addrs, time.Now()), nil
}

func unusableAddressError(addr string) error {
	return fmt.Errorf("the address must have a host and port that other nodes can reach, got %q", addr)
}

// lookupIPs returns the IP addresses of a host, which may itself be an IP address. It returns none
// for an empty host.
func (l Lookup) lookupIPs(ctx context.Context, host string) ([]netip.Addr, error) {
	switch ip, err := netip.ParseAddr(host); {
	case err == nil:
		return []netip.Addr{ip}, nil
	case host == "":
		return nil, nil
	case l == nil:
		return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	}
	return l(ctx, host)
}

// sampleAddresses keeps at most MaxAddresses of addrs, in their original order. The choice depends
// on the current minute and not on the order of addrs, because callers keep state for every address
// that they have tried recently.
func sampleAddresses(addrs []netip.AddrPort, now time.Time) []netip.AddrPort {
	if len(addrs) <= MaxAddresses {
		return addrs
	}
	chosen := slices.SortedFunc(slices.Values(addrs), netip.AddrPort.Compare)
	rand.New(rand.NewPCG(uint64(now.Unix()/60), 0)).Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
	return slices.DeleteFunc(addrs, func(a netip.AddrPort) bool { return !slices.Contains(chosen[:MaxAddresses], a) })
}

// Expand returns the addresses of addr as text if its host is a name (see [IsName]), and otherwise addr itself.
func (l Lookup) Expand(ctx context.Context, addr string) ([]string, error) {
	if !IsName(addr) {
		return []string{addr}, nil
	}
	addrs, err := l.Resolve(ctx, addr)
	var texts []string
	for _, a := range addrs {
		texts = append(texts, a.String())
	}
	return texts, err
}

// Each expands all of addrs, and calls visit once for each distinct result, or with the name and the error if a lookup fails.
// The lookups and the calls run concurrently, so a slow one delays no other. Each returns when all calls have returned.
func (l Lookup) Each(ctx context.Context, addrs []string, visit func(addr string, err error)) {
	var running sync.WaitGroup
	var visited sync.Map
	for _, addr := range slices.Compact(slices.Sorted(slices.Values(addrs))) {
		running.Go(func() {
			expanded, err := l.Expand(ctx, addr)
			if err != nil {
				visit(addr, err)
			}
			for _, a := range expanded {
				if _, seen := visited.LoadOrStore(a, true); !seen {
					running.Go(func() { visit(a, nil) })
				}
			}
		})
	}
	running.Wait()
}

// Advertisable returns the addresses of addr that a node can announce to other nodes, best first: routable addresses come
// before link-local and loopback addresses, and IPv4 comes before IPv6. The result is not empty unless there is an error.
func (l Lookup) Advertisable(ctx context.Context, addr string) ([]netip.AddrPort, error) {
	addrs, err := l.Resolve(ctx, addr)
	if err != nil {
		return nil, err
	}
	addrs = slices.DeleteFunc(addrs, func(a netip.AddrPort) bool { return a.Addr().IsUnspecified() || a.Port() == 0 })
	if len(addrs) == 0 {
		return nil, unusableAddressError(addr)
	}
	scope := func(ip netip.Addr) int {
		switch {
		case ip.IsLoopback():
			return 2
		case ip.IsLinkLocalUnicast():
			return 1
		}
		return 0
	}
	slices.SortStableFunc(addrs, func(a, b netip.AddrPort) int {
		return cmp.Or(scope(a.Addr())-scope(b.Addr()), a.Addr().BitLen()-b.Addr().BitLen())
	})
	return addrs, nil
}

// Listen opens a TCP listener on addr by calling listen, which is normally net.Listen. If listen
// picks an address of a name that is not on this machine, Listen tries the name's other addresses.
func (l Lookup) Listen(addr string, listen func(network, addr string) (net.Listener, error)) (net.Listener, error) {
	ln, err := listen("tcp", addr)
	if !errors.Is(err, syscall.EADDRNOTAVAIL) || !IsName(addr) {
		return ln, err
	}
	addrs, _ := l.Expand(context.Background(), addr) // without addresses, the first error stands
	for _, a := range addrs {
		if ln, err := listen("tcp", a); !errors.Is(err, syscall.EADDRNOTAVAIL) && !errors.Is(err, syscall.EAFNOSUPPORT) {
			return ln, err
		}
	}
	return nil, err
}
