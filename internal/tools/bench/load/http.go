package load

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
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
	return &http.Client{
		Timeout:       a.Timeout,
		Transport:     bearerTransport{&http.Transport{DialContext: a.Dial, TLSClientConfig: a.TLS.Clone(), MaxIdleConnsPerHost: 1}, a.Token},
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
