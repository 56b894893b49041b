package client

import (
	"net"
	"net/http"
	"net/url"
	"testing"
	"time"

	"cartwheel/internal/base/hostaddr"
)

// NewForSockets returns a client for a test that uses real sockets and therefore real time. The client sends no probes and no
// speculative retries, and its timeouts only detect hangs. It is closed when the test ends. Test timers with synctest instead.
func NewForSockets(t testing.TB, cfg Config) *Client {
	t.Helper()
	const hangTimeout = 5 * time.Minute
	cfg.Timeout, cfg.Cooldown = hangTimeout, hangTimeout
	c, err := New(cfg)
	if err != nil {
		t.Fatalf("New(%+v): %v", cfg, err)
	}
	t.Cleanup(c.Close)
	c.endpoints.watchRequests = false
	if own := c.ownTransport; own != nil {
		own.DialContext = new(net.Dialer).DialContext
		own.TLSHandshakeTimeout, own.ExpectContinueTimeout, own.IdleConnTimeout = hangTimeout, hangTimeout, hangTimeout
	}
	return c
}

// UseNetwork gives an unused client with the default transport another resolver and an in-memory network.
func (c *Client) UseNetwork(resolver hostaddr.Lookup, dial hostaddr.DialFunc) {
	clear(c.pools) // The pools need sockets.
	c.names.close()
	c.ownTransport.Proxy = func(*http.Request) (*url.URL, error) { return nil, nil }
	c.names = newEndpointNames(c.endpoints.baseURLs, resolver, c.ownTransport.Proxy)
	c.ownTransport.DialContext = c.names.dialer(dial)
}

// Suspend makes the lease older by d without advancing its timers, as a suspend of the machine does.
func (l *Lease) Suspend(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.validUntil = l.validUntil.Add(-d)
}
