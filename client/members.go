package client

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/client/internal/synchttp"
)

// This file holds the connections of a ring-aware client to the addresses that it has learned.

const (
	identityPath = "/cluster/identity"
	// maxIdentityBytes limits the response to a request for identityPath, including its header.
	maxIdentityBytes = 16 << 10
	// maxMemberChecks limits the members that are checked concurrently.
	maxMemberChecks = 16
)

// Identify returns an error unless the server at the other end of conn is this member. It sends one request without
// credentials, and leaves conn ready for further requests if it succeeds. If ctx is done first, it closes conn.
//
// Identify guards against an address that leads to another cluster or program. Only TLS guards against an impostor.
func (m RouteMember) Identify(ctx context.Context, conn net.Conn) error {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	id, err := requestIdentity(conn, m.HTTP)
	switch {
	case !stop():
		err = ctx.Err()
	case err == nil && id != m.ID:
		err = errors.New("it is another node")
	case err == nil:
		return nil
	}
	return fmt.Errorf("client: the server at %s did not identify itself as the member %q: %w", m.HTTP, m.Name, err)
}

// AllowsToken reports whether the token, which may be empty, can be sent to the member without being exposed. That
// requires TLS, unless the member is on the local host.
func (m RouteMember) AllowsToken(token string, usesTLS bool) bool {
	return usesTLS || len(checkToken(Config{Token: token}, []string{"http://" + m.HTTP})) == 0
}

// requestIdentity returns the id of the node at the other end of conn, whose address is host.
func requestIdentity(conn net.Conn, host string) (string, error) {
	req := &http.Request{Method: http.MethodGet, URL: &url.URL{Host: host, Path: identityPath}}
	if err := req.Write(conn); err != nil {
		return "", err
	}
	resp, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, maxIdentityBytes)), req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode != http.StatusOK:
		return "", fmt.Errorf("it responded with the status %d", resp.StatusCode)
	case resp.Close:
		return "", errors.New("it does not keep the connection open")
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", err
	}
	var identity struct {
		ID string `json:"id"`
	}
	err = json.Unmarshal(body, &identity)
	return identity.ID, err
}

// memberSet sends requests to the members of a routing table. Its slices are parallel to [Routes.Members].
type memberSet struct {
	// client has one endpoint for each member. It sends a request only on a connection on which the member has
	// identified itself, so an address that changes hands receives neither the token nor any data.
	client    *Client
	transport *http.Transport
	members   []RouteMember
	allowed   []bool        // whether the client's settings allow a direct connection to the address
	usable    []atomic.Bool // whether the member has passed a check, and has not failed since then
}

// baseTransport returns the transport of an HTTP client, or false if it is not an *http.Transport.
func baseTransport(c *http.Client) (*http.Transport, bool) {
	t, ok := cmp.Or(c.Transport, http.DefaultTransport).(*http.Transport)
	return t, ok
}

// newMemberSet returns a set in which no member is usable yet. It takes its settings from parent, and uses https
// if any endpoint of parent does. The caller must close the set.
func newMemberSet(parent *Client, members []RouteMember) *memberSet {
	base, _ := baseTransport(parent.http) // New has checked the type.
	s := &memberSet{transport: base.Clone(), members: members, usable: make([]atomic.Bool, len(members))}
	scheme := "http://"
	if slices.ContainsFunc(parent.endpoints.baseURLs, func(u string) bool { return strings.HasPrefix(u, "https://") }) {
		scheme = "https://"
	}
	var urls []string
	membersAt := map[string]int{} // An address that several members advertise can lead to only one of them.
	for _, m := range members {
		membersAt[m.HTTP]++
	}
	for _, m := range members {
		urls = append(urls, scheme+m.HTTP)
		s.allowed = append(s.allowed, membersAt[m.HTTP] == 1 && m.AllowsToken(parent.cfg.Token, scheme == "https://") && allowsDirect(scheme, m.HTTP, base.Proxy))
	}
	s.transport.Proxy = nil
	s.transport.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return s.dial(ctx, base, addr, false) }
	s.transport.DialTLSContext = func(ctx context.Context, _, addr string) (net.Conn, error) { return s.dial(ctx, base, addr, true) }
	direct := &http.Client{Transport: s.transport, CheckRedirect: doNotFollowRedirects}
	s.client = newClient(parent.cfg, direct, urls)
	s.client.endpoints.watchRequests = true // A request can always fail over to the given endpoints.
	s.client.endpoints.onUnresponsive = parent.endpoints.probeAll
	for i, m := range members {
		if s.allowed[i] && parent.cfg.HTTPClient == nil {
			s.client.pools[urls[i]] = synchttp.NewPool(urls[i], base, m.verifyConn)
		}
	}
	return s
}

// verifyConn is Identify with a time limit. Its errors are dial errors, which show that the request was not sent.
func (m RouteMember) verifyConn(ctx context.Context, conn net.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	if err := m.Identify(ctx, conn); err != nil {
		return &net.OpError{Op: "dial", Err: err}
	}
	return nil
}

// allowsDirect reports whether the client may connect to a learned address. The address must be a plain host and port,
// and must not be one for which the client uses a forward proxy.
func allowsDirect(scheme, addr string, proxy func(*http.Request) (*url.URL, error)) bool {
	u, err := url.Parse(scheme + addr)
	if err != nil || u.Host != addr || u.Hostname() == "" || u.Port() == "" {
		return false
	}
	if proxy == nil {
		return true
	}
	through, err := proxy(&http.Request{URL: u})
	return err == nil && through == nil
}

// dial connects to the member at addr with the settings of base, and has the member identify itself. Its errors are
// dial errors, which show that the request was not sent.
func (s *memberSet) dial(ctx context.Context, base *http.Transport, addr string, secure bool) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	i := slices.IndexFunc(s.members, func(m RouteMember) bool { return m.HTTP == addr })
	if i < 0 {
		return nil, &net.OpError{Op: "dial", Err: fmt.Errorf("no member has the address %s", addr)}
	}
	conn, err := dialWith(ctx, base, addr, secure)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Err: err}
	}
	if err := s.members[i].verifyConn(ctx, conn); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// dialWith opens a connection for HTTP/1.1 as the transport t would. The first write starts the TLS handshake.
func dialWith(ctx context.Context, t *http.Transport, addr string, secure bool) (net.Conn, error) {
	//lint:ignore SA1019 net/http still calls these hooks, and they may pin a certificate or open a tunnel.
	oldDial, oldDialTLS := t.Dial, t.DialTLS
	dial := t.DialContext
	switch {
	case secure && t.DialTLSContext != nil:
		return t.DialTLSContext(ctx, "tcp", addr)
	case secure && oldDialTLS != nil:
		return oldDialTLS("tcp", addr)
	case dial == nil && oldDial != nil:
		dial = func(_ context.Context, network, addr string) (net.Conn, error) { return oldDial(network, addr) }
	case dial == nil:
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", addr)
	if err != nil || !secure {
		return conn, err
	}
	config := cmp.Or(t.TLSClientConfig, &tls.Config{}).Clone()
	host, _, _ := net.SplitHostPort(addr) // allowsDirect has checked the address.
	config.ServerName = cmp.Or(config.ServerName, host)
	config.NextProtos = nil
	return tls.Client(conn, config), nil
}

// has reports whether the set consists of the given members at the given addresses.
func (s *memberSet) has(members []RouteMember) bool {
	return slices.EqualFunc(s.members, members, func(a, b RouteMember) bool { return a.ID == b.ID && a.HTTP == b.HTTP })
}

// update makes the members unusable that are down, and checks the other members that are not usable yet. Only these
// checks try an address that may be unreachable, so such an address does not delay requests. It reports whether a
// member that the client may contact is unusable.
func (s *memberSet) update(ctx context.Context, members []RouteMember) (hasFailedMember bool) {
	var checks sync.WaitGroup
	slots := make(chan struct{}, maxMemberChecks)
	for i, m := range members {
		switch {
		case !m.Up:
			s.usable[i].Store(false)
		case s.allowed[i] && !s.usable[i].Load():
			slots <- struct{}{}
			checks.Go(func() {
				defer func() { <-slots }()
				if s.servesClient(ctx, i) {
					s.client.endpoints.recordResponse(i, time.Now())
					s.usable[i].Store(true)
				}
			})
		}
	}
	checks.Wait()

	for i := range members {
		if s.allowed[i] && !s.usable[i].Load() {
			return true
		}
	}
	return false
}

// servesClient reports whether member i is reachable and ready, and accepts the client's credentials. The last
// condition fails if a proxy in front of the endpoints supplies the credentials.
func (s *memberSet) servesClient(ctx context.Context, i int) bool {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	resp, err := s.client.roundTrip(ctx, s.client.endpoints.baseURLs[i], call{method: http.MethodHead, path: routesPath, omitTimeout: true}, 0)
	return err == nil && resp.status == http.StatusOK
}

// close stops the liveness probes and closes the idle connections. It does not interrupt requests.
func (s *memberSet) close() {
	s.client.Close()
	s.transport.CloseIdleConnections()
}
