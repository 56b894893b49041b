package load

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"cartwheel/client"
)

// handshakeTLS performs a TLS handshake with target over conn, and returns the TLS connection. It
// closes conn if the handshake fails.
func (a Access) handshakeTLS(ctx context.Context, conn net.Conn, target string) (net.Conn, error) {
	// All clients connect at once, so a handshake may take longer than maxDialTime.
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	config := a.TLS.Clone()
	config.ServerName, _, _ = net.SplitHostPort(target) // An empty name makes the handshake fail.
	secure := tls.Client(conn, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secure, nil
}

// URL returns the base URL of the node at host:port.
func (a Access) URL(target string) string {
	if a.TLS != nil {
		return "https://" + target
	}
	return "http://" + target
}

// HTTPClient returns a net/http client for requests that are not measured, such as those for
// metrics. The client follows no redirects, because it would send the token to their destination.
func (a Access) HTTPClient() *http.Client {
	return a.newHTTPClient(&http.Transport{DialContext: a.Dial, TLSClientConfig: a.TLS.Clone(), MaxIdleConnsPerHost: 1})
}

// MemberHTTPClient is like [Access.HTTPClient] for the advertised address of a member. The client sends requests only
// on connections on which the member has identified itself.
func (a Access) MemberHTTPClient(m client.RouteMember) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		l, err := a.connectMember(ctx, m)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Err: err}
		}
		l.stopCloseOnCancel() // The transport owns the connection from now on.
		return l.conn, nil
	}
	return a.newHTTPClient(&http.Transport{DialContext: dial, DialTLSContext: dial, MaxIdleConnsPerHost: 1})
}

func (a Access) newHTTPClient(transport *http.Transport) *http.Client {
	return &http.Client{
		Timeout:       a.Timeout,
		Transport:     bearerTransport{transport, a.Token},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// bearerTransport adds the bearer token to each request, unless the token is empty.
type bearerTransport struct {
	*http.Transport
	token string
}

func (b bearerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.token != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return b.Transport.RoundTrip(r)
}
