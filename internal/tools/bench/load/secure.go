package load

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
)

// handshake returns a TLS connection over conn. After an error conn is closed.
func (a Access) handshake(ctx context.Context, conn net.Conn, target string) (net.Conn, error) {
	// All clients connect at once, so a handshake may take longer than maxDialTime.
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	config := a.TLS.Clone()
	config.ServerName, _, _ = net.SplitHostPort(target) // without a name the handshake fails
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

// Pages returns a client for requests that are not measured. It sends the token, so it follows no redirect.
func (a Access) Pages() *http.Client {
	return &http.Client{
		Timeout:       a.Timeout,
		Transport:     bearer{&http.Transport{DialContext: a.Dial, TLSClientConfig: a.TLS.Clone(), MaxIdleConnsPerHost: 1}, a.Token},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// bearer adds a token to requests, if there is one.
type bearer struct {
	*http.Transport
	token string
}

func (b bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	if b.token != "" {
		r = r.Clone(r.Context())
		r.Header.Set("Authorization", "Bearer "+b.token)
	}
	return b.Transport.RoundTrip(r)
}
