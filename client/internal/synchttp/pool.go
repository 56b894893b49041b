package synchttp

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"
)

// Pool holds the connections to one server. It is safe for concurrent use.
type Pool struct {
	base        *url.URL
	settings    *http.Transport
	verify      func(context.Context, net.Conn) error
	isSupported func() bool // whether the pool can reach the server on this system

	closed         chan struct{} // closed by Close, while it holds mu
	abandonedDials sync.WaitGroup

	mu        sync.Mutex
	idle      []*conn      // oldest first; at the limit, release closes a connection instead of adding it
	waiters   []chan *conn // one for each request that waits for its dial, oldest first; each has room for one connection
	idleTimer *time.Timer  // nil unless closeExpired is scheduled
}

// NewPool returns a pool for the server at base, which is an http or https URL without a trailing slash. It opens no
// connection. The caller must close the pool.
//
// Of settings, the pool uses Proxy and TLSClientConfig, and requires DialContext, TLSHandshakeTimeout, MaxIdleConnsPerHost and
// IdleConnTimeout. DialContext must return a socket. If verify is not nil, it must accept each new connection before
// a request uses it. Both functions must limit their own duration.
func NewPool(base string, settings *http.Transport, verify func(context.Context, net.Conn) error) *Pool {
	u, err := url.Parse(base)
	return &Pool{
		base: u, settings: settings, verify: verify, closed: make(chan struct{}),
		// Like net/http, the pool does not read the proxy settings before the first request.
		isSupported: sync.OnceValue(func() bool { return canPoll && err == nil && isPlainBase(u) && !needsProxy(settings, u) }),
	}
}

// needsProxy reports whether settings has a proxy for u, or fails to choose one.
func needsProxy(settings *http.Transport, u *url.URL) bool {
	if settings.Proxy == nil {
		return false
	}
	proxy, err := settings.Proxy(&http.Request{URL: u})
	return proxy != nil || err != nil
}

// Close closes the idle connections, and stops the dials that no request is waiting for. Requests in flight continue,
// and close their connections when they end. Close may be called more than once.
func (p *Pool) Close() {
	p.mu.Lock()
	if !p.isClosed() {
		close(p.closed)
	}
	if p.idleTimer != nil {
		p.idleTimer.Stop()
	}
	p.mu.Unlock()
	p.CloseIdle()
	p.abandonedDials.Wait()
}

// CloseIdle closes the idle connections, so that the next request gets a connection that is new or has just been used.
func (p *Pool) CloseIdle() {
	p.mu.Lock()
	idle := p.idle
	p.idle = nil
	p.mu.Unlock()
	for _, c := range idle {
		c.close()
	}
}

func (p *Pool) isClosed() bool {
	select {
	case <-p.closed:
		return true
	default:
		return false
	}
}

// acquire returns a connection that is new or has just been checked. The caller must release or close it.
func (p *Pool) acquire(ctx context.Context) (*conn, error) {
	for ctx.Err() == nil {
		c, waiter := p.takeIdle()
		if c == nil {
			var err error
			if c, err = p.awaitConn(ctx, waiter); err != nil {
				return nil, err
			}
		}
		if !c.reused || p.timeToExpiry(c) > 0 && c.isQuiet() {
			return c, nil
		}
		c.close()
	}
	return nil, ctx.Err()
}

// takeIdle returns the most recently used connection, so that surplus connections expire. If none is idle, it returns
// a channel for the next free connection instead, and the caller must call stopWaiting.
func (p *Pool) takeIdle() (*conn, chan *conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.idle)
	if n == 0 {
		waiter := make(chan *conn, 1)
		p.waiters = append(p.waiters, waiter)
		return nil, waiter
	}
	c := p.idle[n-1]
	p.idle = slices.Delete(p.idle, n-1, n)
	return c, nil
}

// stopWaiting removes a waiter, and passes on a connection that the waiter has not taken.
func (p *Pool) stopWaiting(waiter chan *conn) {
	p.mu.Lock()
	if i := slices.Index(p.waiters, waiter); i >= 0 {
		p.waiters = slices.Delete(p.waiters, i, i+1)
	}
	p.mu.Unlock()
	if len(waiter) > 0 {
		p.release(<-waiter)
	}
}

// release makes c available to other requests, or closes it if the pool is full or closed.
func (p *Pool) release(c *conn) {
	c.idleSince = time.Now().Round(0) // The monotonic clock would omit the time for which the machine was suspended.
	if !p.offer(c) {
		c.close()
	}
}

// offer passes c to a waiter, or else adds it to the idle connections. It returns false if the pool is full or closed.
func (p *Pool) offer(c *conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.waiters) > 0 {
		p.waiters[0] <- c
		p.waiters = p.waiters[1:]
		return true
	}
	if p.isClosed() || len(p.idle) >= p.settings.MaxIdleConnsPerHost {
		return false
	}
	c.reused = true
	p.idle = append(p.idle, c)
	if p.idleTimer == nil {
		p.idleTimer = time.AfterFunc(p.settings.IdleConnTimeout, p.closeExpired)
	}
	return true
}

func (p *Pool) timeToExpiry(c *conn) time.Duration {
	return p.settings.IdleConnTimeout - time.Since(c.idleSince)
}

// closeExpired closes the connections that have been idle for too long, and schedules itself for the next expiry.
func (p *Pool) closeExpired() {
	p.mu.Lock()
	n := 0
	for n < len(p.idle) && p.timeToExpiry(p.idle[n]) <= 0 {
		n++
	}
	expired := slices.Clone(p.idle[:n])
	p.idle = slices.Delete(p.idle, 0, n)
	if len(p.idle) > 0 {
		p.idleTimer.Reset(p.timeToExpiry(p.idle[0]))
	} else {
		p.idleTimer = nil
	}
	p.mu.Unlock()
	for _, c := range expired {
		c.close()
	}
}
