package hostaddr

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"
)

const (
	// slowLookup is the age at which callers stop waiting for a lookup, and use the previous result.
	slowLookup = 250 * time.Millisecond
	// lookupTimeout allows for the 5 seconds that the resolver spends on each dead name server, for
	// each search domain.
	lookupTimeout = 2 * time.Minute
	// maxCachedNames limits the entries of a Cache, and thereby its goroutines.
	maxCachedNames = 4096
)

// Cache keeps host names usable while name servers are slow or down. Every use of a name asks the
// resolver again, so a name that has moved is followed. The previous result applies only if that
// lookup is slow or fails. If it fails for only IPv4 or only IPv6, the previous addresses of that
// family apply.
//
// Lookups belong to the Cache, and outlive their callers. Go's resolver starts each lookup at the
// first name server, so a lookup that ended with a dial's timeout would never reach the second.
//
// A Cache is safe for concurrent use, and must be closed.
type Cache struct {
	resolver    Lookup
	keepDeleted func() bool
	ctx         context.Context // canceled by Close
	cancel      context.CancelFunc
	lookups     sync.WaitGroup

	mu      sync.Mutex // guards entries and their fields
	entries map[string]*cacheEntry
}

// cacheEntry is the state of one host name.
type cacheEntry struct {
	hasResult bool // a lookup has ended, and has set ips or err
	ips       []netip.Addr
	err       error

	isRunning bool
	startedAt time.Time     // the start of the latest lookup
	done      chan struct{} // closed when the latest lookup has ended
}

// NewCache returns a Cache in front of resolver.
//
// If a name server says that a name does not exist, its addresses may have passed to another
// service. The Cache then forgets them, unless keepDeleted is not nil and returns true.
func NewCache(resolver Lookup, keepDeleted func() bool) *Cache {
	c := &Cache{resolver: resolver, keepDeleted: keepDeleted, entries: map[string]*cacheEntry{}}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Close cancels the running lookups, and waits for them. Callers then use the resolver directly.
func (c *Cache) Close() {
	c.mu.Lock()
	c.cancel() // under the lock, so that no lookup starts afterwards
	c.mu.Unlock()

	c.lookups.Wait()
}

// Dial is [Lookup.Dial] with the addresses of the Cache.
func (c *Cache) Dial(ctx context.Context, network, addr string, dial DialFunc) (net.Conn, error) {
	return Lookup(c.Lookup).Dial(ctx, network, addr, dial)
}

// Lookup implements [Lookup]. The caller must not modify the result.
func (c *Cache) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	entry := c.refresh(host)
	if entry == nil {
		return c.resolver.lookupIPs(ctx, host)
	}

	before := c.read(entry)
	var slow <-chan time.Time
	if before.hasResult {
		slow = time.After(slowLookup - time.Since(before.startedAt))
	}
	select {
	case <-before.done:
	case <-slow:
	case <-ctx.Done():
		return nil, noResponseError(host, ctx.Err())
	}

	after := c.read(entry)
	if !after.hasResult { // Close has canceled the first lookup.
		return c.resolver.lookupIPs(ctx, host)
	}
	return after.ips, after.err
}

// Prefetch starts a lookup for each host:port whose host is a name, and does not wait.
func (c *Cache) Prefetch(addrs ...string) {
	for _, addr := range addrs {
		if IsName(addr) {
			c.refresh(hostOf(addr))
		}
	}
}

// Pending returns a *net.DNSError if the first lookup for a host:port is still running, and a
// channel that is closed when that lookup ends. Otherwise both results are nil.
func (c *Cache) Pending(addr string) (<-chan struct{}, error) {
	host := hostOf(addr)

	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.entries[host]
	if entry == nil || entry.hasResult || !entry.isRunning {
		return nil, nil
	}
	return entry.done, noResponseError(host, nil)
}

func (c *Cache) read(entry *cacheEntry) cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	return *entry
}

// refresh returns the entry of host, and starts a lookup unless one is running. It returns nil if
// the Cache is closed, or full of running lookups.
func (c *Cache) refresh(host string) *cacheEntry {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return nil
	}

	entry := c.entries[host]
	if entry == nil {
		if !c.makeRoomLocked() {
			return nil
		}
		entry = new(cacheEntry)
		c.entries[host] = entry
	}

	if !entry.isRunning {
		entry.isRunning = true
		entry.startedAt = time.Now()
		entry.done = make(chan struct{})
		c.lookups.Go(func() { c.resolve(host, entry) })
	}
	return entry
}

// makeRoomLocked reports whether another entry fits. If the Cache is full, it evicts the least
// recently used entry that has no running lookup.
func (c *Cache) makeRoomLocked() bool {
	if len(c.entries) < maxCachedNames {
		return true
	}

	oldest := ""
	for host, entry := range c.entries {
		isOlder := oldest == "" || entry.startedAt.Before(c.entries[oldest].startedAt)
		if isOlder && !entry.isRunning {
			oldest = host
		}
	}
	delete(c.entries, oldest)
	return oldest != ""
}

// resolve runs one lookup, and stores its result in entry.
func (c *Cache) resolve(host string, entry *cacheEntry) {
	ctx, cancel := context.WithTimeout(c.ctx, lookupTimeout)
	defer cancel()
	ips, err := c.resolver.lookupIPs(ctx, host)
	replaces := c.replacesAddresses(err)

	if replaces && c.resolver == nil {
		kept := addressesOfFailedQueries(ctx, host, c.read(entry).ips, ips)
		if len(kept) > 0 {
			ips = append(ips, kept...)
			err = nil
		}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	isOpen := c.ctx.Err() == nil
	if isOpen && (replaces || len(entry.ips) == 0) {
		entry.hasResult = true
		entry.ips = ips
		entry.err = err
	}
	entry.isRunning = false
	close(entry.done)
}

// replacesAddresses reports whether a lookup that has returned err overrides the known addresses.
func (c *Cache) replacesAddresses(err error) bool {
	dnsErr, ok := errors.AsType[*net.DNSError](err)
	if ok && dnsErr.IsNotFound {
		return c.keepDeleted == nil || !c.keepDeleted()
	}
	return err == nil
}

// hostOf returns the host of a host:port, or "" if addr is malformed.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

func noResponseError(host string, cause error) error {
	return &net.DNSError{Err: "no DNS server has responded in time", Name: host, IsTimeout: true, UnwrapErr: cause}
}
