package httpserver

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/rawhttp"
)

// tlsPort is a server in a synctest bubble that accepts connections with and without TLS.
type tlsPort struct {
	*Listener
	t        *testing.T
	net      *memnet.Net
	client   *tls.Config
	failures chan error
}

func withTLS(t *testing.T, conns int, test func(*testing.T, *tlsPort)) {
	synctest.Test(t, func(t *testing.T) {
		p := &tlsPort{t: t, net: memnet.New(memnet.Config{}), failures: make(chan error, 9)}
		a, err := certs.NewAuthority("c", certs.Days(9))
		p.must(err)
		b, err := a.Issue(certs.RoleNode, "a", certs.Days(9))
		p.must(err)
		l, err := p.net.Host("10.0.0.1").Listen("10.0.0.1:80")
		p.must(err)
		p.Listener, p.client = NewListener(l, conns), &tls.Config{RootCAs: b.Pool(), ServerName: "localhost"}
		config := &tls.Config{Certificates: []tls.Certificate{b.Certificate()}}
		p.TLS = func() (*tls.Config, bool) { return config, false }
		p.HandshakeFailed = func(_ net.Addr, err error) { p.failures <- err }
		rawhttp.Serve(t, New(http.HandlerFunc(describeRequest), Config{}), p.Listener)
		test(t, p)
	})
}

// describeRequest waits for half a second, and then reports how the request arrived and whether it
// was cancelled.
func describeRequest(w http.ResponseWriter, r *http.Request) {
	FinishAfterHalfClose(r, r.URL.Path == "/finish")
	time.Sleep(time.Second / 2)
	fmt.Fprintf(w, "tls=%t spare=%t ended=%t", r.TLS != nil, IsSpare(r), r.Context().Err() != nil)
	fmt.Fprintf(w, " fast=%t", r.Context().Value(http.ServerContextKey) == nil)
}

func (p *tlsPort) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *tlsPort) dial(host int) net.Conn {
	c, err := p.net.Host(fmt.Sprint("10.0.1.", host)).Dial(p.t.Context(), "10.0.0.1:80")
	p.must(err)
	p.t.Cleanup(func() { c.Close() })
	return c
}

func (p *tlsPort) dialTLS() *tls.Conn { return tls.Client(p.dial(1), p.client) }

func (p *tlsPort) expectResponse(c net.Conn, request, want string) {
	p.t.Helper()
	if _, got := rawhttp.Exchange(p.t, c, bufio.NewReader(c), request); !strings.Contains(got, want) {
		p.t.Errorf("the response is %q, want %q", got, want)
	}
}

const getRoot = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"

// A write that times out breaks a TLS connection permanently, so the deadline of an earlier request
// must never apply to a later one.
func TestTLSSurvivesOutdatedDeadlines(t *testing.T) {
	withTLS(t, 0, func(t *testing.T, p *tlsPort) {
		secure, plain := p.dialTLS(), p.dial(1)
		for range 2 * DefaultWriteTimeout / time.Minute {
			p.expectResponse(secure, getRoot, "tls=true spare=false ended=false fast=true")
			p.expectResponse(plain, getRoot, "tls=false spare=false ended=false fast=true")
			time.Sleep(time.Minute)
		}
	})
}

func TestTLSSlowClients(t *testing.T) {
	withTLS(t, 0, func(t *testing.T, p *tlsPort) {
		silent, half, greeted := p.dial(1), p.dial(1), p.dialTLS()
		_, err := half.Write([]byte{tlsHandshakeByte, 3})
		p.must(err)
		p.must(greeted.Handshake())
		if p.OpenConns() != 3 {
			t.Error("the handshake has waited for the clients before it")
		}
		p.expectResponse(p.dialTLS(), "GET / HTTP/1.1\r\n", "timed out waiting for the request headers")
		for i, c := range []net.Conn{silent, half, greeted} {
			if got, err := io.ReadAll(c); len(got) > 0 || err != nil {
				t.Errorf("client %d got %q, %v", i, got, err)
			}
		}
		if synctest.Wait(); p.OpenConns() != 0 || p.FailedHandshakes() != 1 {
			t.Errorf("%d connections are open, %d handshakes have failed", p.OpenConns(), p.FailedHandshakes())
		}
	})
}

func TestTLSHalfClosed(t *testing.T) {
	withTLS(t, 0, func(t *testing.T, p *tlsPort) {
		for _, p.client.MaxVersion = range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			for path, want := range map[string]string{"/": "ended=true", "/finish": "ended=false"} {
				c := p.dialTLS()
				_, err := io.WriteString(c, strings.Replace(getRoot, "/", path, 1))
				p.must(err)
				p.must(c.CloseWrite())
				p.expectResponse(c, "", want)
			}
		}
	})
}

func TestTLSAtConnectionLimit(t *testing.T) {
	withTLS(t, 1, func(t *testing.T, p *tlsPort) {
		p.dial(1)
		p.expectResponse(p.dialTLS(), getRoot, "tls=true spare=true")
		for range spareConns {
			p.dial(1)
		}
		if got, _ := io.ReadAll(p.dial(1)); len(got) > 0 || p.RefusedConns() == 0 {
			t.Errorf("%d connections are refused, the last with %q", p.RefusedConns(), got)
		}
	})
}

func TestHandshakeFailureReportsAreRateLimited(t *testing.T) {
	withTLS(t, 0, func(t *testing.T, p *tlsPort) {
		p.client.MinVersion, p.client.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
		for range 3 {
			if err := p.dialTLS().Handshake(); err == nil || !strings.Contains(err.Error(), "protocol version") {
				t.Errorf("a client with TLS 1.1 gets %v", err)
			}
		}
		if synctest.Wait(); p.FailedHandshakes() != 3 || len(p.failures) != 1 {
			t.Errorf("%d failures, %d reported", p.FailedHandshakes(), len(p.failures))
		}
	})
}

func TestPlaintextClientsAreBounded(t *testing.T) {
	withTLS(t, 0, func(t *testing.T, p *tlsPort) {
		for host := range maxPlaintextHosts + 1 {
			p.expectResponse(p.dial(host+1), "GET / HTTP/1.0\r\n\r\n", "tls=false")
		}
		if got := p.PlaintextClients(); len(got) != maxPlaintextHosts || !got["10.0.1.1"].IsZero() {
			t.Errorf("plain clients: %v", got)
		}
		time.Sleep(plaintextHostRetention + time.Second)
		p.expectResponse(p.dial(1), getRoot, "tls=false")
		if got := p.PlaintextClients(); len(got) != 1 {
			t.Errorf("plain clients later: %v", got)
		}
	})
}

func TestTLSCloseDoesNotWaitForAStalledClient(t *testing.T) {
	withTLS(t, 0, func(t *testing.T, p *tlsPort) {
		l, err := p.net.Host("10.0.0.2").Listen("10.0.0.2:80")
		p.must(err)
		streaming := NewListener(l, 0)
		streaming.TLS = p.TLS
		rawhttp.Serve(t, New(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(time.Second))
			for err == nil {
				_, err = w.Write(make([]byte, 32<<10))
			}
		}), Config{}), streaming)
		socket, err := p.net.Host("10.0.1.1").Dial(t.Context(), "10.0.0.2:80")
		p.must(err)
		defer socket.Close()
		_, err = io.WriteString(tls.Client(socket, p.client), getRoot)
		p.must(err)
		if time.Sleep(2 * time.Second); streaming.OpenConns() != 0 {
			t.Error("the connection is still open a second after its write has timed out")
		}
	})
}
