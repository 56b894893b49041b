package bulk

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"golang.org/x/net/proxy"
)

// dialRiak connects to the host of target. via is the proxy that the environment names for target, or nil.
func dialRiak(ctx context.Context, target, via *url.URL) (conn net.Conn, err error) {
	switch {
	case via == nil:
		conn, err = new(net.Dialer).DialContext(ctx, "tcp", hostPort(target))
	case isSOCKS(via):
		conn, err = dialSOCKS(ctx, target, via)
	case target.Scheme == "https":
		conn, err = dialTunnel(ctx, target, via)
	default:
		conn, err = dialRiak(ctx, via, nil)
	}
	if err != nil || target.Scheme != "https" {
		return conn, err
	}

	secure := tls.Client(conn, &tls.Config{ServerName: target.Hostname()})
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secure, nil
}

func dialSOCKS(ctx context.Context, target, via *url.URL) (net.Conn, error) {
	dialer, err := proxy.FromURL(via, proxy.Direct)
	if err != nil {
		return nil, err
	}
	return dialer.(proxy.ContextDialer).DialContext(ctx, "tcp", hostPort(target))
}

// dialTunnel asks an HTTP proxy for a connection to target.
func dialTunnel(ctx context.Context, target, via *url.URL) (net.Conn, error) {
	conn, err := dialRiak(ctx, via, nil)
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()

	req := &http.Request{Method: http.MethodConnect, URL: &url.URL{Opaque: hostPort(target)}, Host: hostPort(target), Header: http.Header{}}
	setProxyPassword(req, via)
	if err := req.Write(conn); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	res, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err == nil && res.StatusCode != http.StatusOK {
		err = fmt.Errorf("the proxy %s returned status %d", via.Host, res.StatusCode)
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// writeRequest sends a request on a connection from dialRiak.
func writeRequest(conn net.Conn, req *http.Request, via *url.URL) error {
	if via == nil || isSOCKS(via) || req.URL.Scheme == "https" {
		return req.Write(conn)
	}
	req = req.Clone(req.Context())
	setProxyPassword(req, via)
	return req.WriteProxy(conn)
}

func setProxyPassword(req *http.Request, via *url.URL) {
	if via.User != nil {
		password, _ := via.User.Password()
		req.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(via.User.Username()+":"+password)))
	}
}

func isSOCKS(u *url.URL) bool { return strings.HasPrefix(u.Scheme, "socks5") }

// hostPort returns the address of an HTTP or HTTPS URL.
func hostPort(u *url.URL) string {
	if u.Scheme == "https" {
		return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "80"))
}
