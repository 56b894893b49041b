package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync"

	"cartwheel/internal/base/hostaddr"
)

// endpointNames tells a slow DNS lookup from an unresponsive endpoint. Only the first lookup of a
// name can delay a request for long, because the cache has a result afterwards.
//
// A client with Config.HTTPClient has a nil *endpointNames, for which no lookup is ever pending.
type endpointNames struct {
	cache    *hostaddr.Cache
	addrs    []string // the result of dialedName for each endpoint
	prefetch sync.Once
}

// proxyFunc is the type of http.Transport.Proxy.
type proxyFunc = func(*http.Request) (*url.URL, error)

func newEndpointNames(bases []string, resolver hostaddr.Lookup, proxyFor proxyFunc) *endpointNames {
	n := &endpointNames{cache: hostaddr.NewCache(resolver, nil)}
	for _, base := range bases {
		n.addrs = append(n.addrs, dialedName(base, proxyFor))
	}
	return n
}

// dialedName returns the host:port of an endpoint or of its forward proxy, or "" if that host is
// not a name. It also returns "" for an invalid URL, which the request reports.
func dialedName(base string, proxyFor proxyFunc) string {
	target, err := url.Parse(base)
	if err != nil {
		return ""
	}
	proxy, err := proxyFor(&http.Request{URL: target})
	if err != nil {
		return ""
	}
	if proxy != nil {
		target = proxy
	}

	addr := net.JoinHostPort(target.Hostname(), target.Port())
	if !hostaddr.IsName(addr) {
		return ""
	}
	return addr
}

// dialer adds the cache and dialTimeout to dial.
func (n *endpointNames) dialer(dial hostaddr.DialFunc) hostaddr.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		return n.cache.Dial(ctx, network, addr, dial)
	}
}

// pending is [hostaddr.Cache.Pending] for endpoint i. Its first use starts the lookups of all
// endpoints, so that their delays do not add up in a failover.
func (n *endpointNames) pending(i int) (<-chan struct{}, error) {
	if n == nil || n.addrs[i] == "" {
		return nil, nil
	}

	n.prefetch.Do(func() { n.cache.Prefetch(n.addrs...) })
	return n.cache.Pending(n.addrs[i])
}

// await waits for the first lookup of endpoint i, unless the call can fail over. Such a call leaves
// a slow name as it leaves a slow node.
func (n *endpointNames) await(ctx context.Context, i int, canFailOver bool) error {
	done, unresolved := n.pending(i)
	if unresolved == nil || canFailOver {
		return nil
	}

	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return notSentError{unresolved}
	}
}

// explain adds the cause to the error of a request to endpoint i, if its name is still unresolved.
func (n *endpointNames) explain(i int, err error) error {
	_, unresolved := n.pending(i)
	return withDNSCause(err, unresolved)
}

func (n *endpointNames) close() {
	if n != nil {
		n.cache.Close()
	}
}

// withDNSCause adds the *net.DNSError in cause to err, unless cause has none or err already has one.
func withDNSCause(err, cause error) error {
	dnsErr, causedByDNS := errors.AsType[*net.DNSError](cause)
	_, namesDNS := errors.AsType[*net.DNSError](err)
	if !causedByDNS || namesDNS {
		return err
	}
	return fmt.Errorf("%w: %w", err, dnsErr)
}
