//go:build unix

package synchttp

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

func TestResponses(t *testing.T) {
	reusable := func(method, response, body string) func(*fixture) {
		return func(f *fixture) {
			result := f.start(method)
			c := f.accept().receive().respond(response)
			f.wantBody(result, body)
			c.wantReused()
		}
	}
	last := func(response string, status int) func(*fixture) {
		return func(f *fixture) {
			result := f.start("GET")
			c := f.accept().receive().respond(response)
			f.check(f.wantStatus(result, status).Close())
			c.wantClosed()
		}
	}
	long := strings.Repeat("x", 9000)
	runWithBoth(t, map[string]func(*fixture){
		"plain":       reusable("GET", okResponse, "ok"),
		"HEAD":        reusable("HEAD", "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n", ""),
		"chunked":     reusable("GET", "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nA: b\r\n\r\n", "ok"),
		"1xx":         reusable("PUT", "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n"+okResponse, "ok"),
		"long header": reusable("GET", "HTTP/1.1 200 OK\r\nA: "+long+"\r\nContent-Length: 2\r\n\r\nok", "ok"),
		"long body":   reusable("GET", "HTTP/1.1 200 OK\r\nContent-Length: 9000\r\n\r\n"+long, long),
		"close":       last("HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n", 204),
		"version 1.0": last("HTTP/1.0 204 No Content\r\n\r\n", 204),
		"101":         last("HTTP/1.1 101 Switching Protocols\r\n\r\n", 101),
		"unread body": last("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n", 200),
		"body that ends with the connection": func(f *fixture) {
			result := f.start("GET")
			f.accept().receive().respond("HTTP/1.1 200 OK\r\n\r\nok").Close()
			f.wantBody(result, "ok")
		},
		"truncated body": func(f *fixture) {
			result := f.start("GET")
			f.accept().receive().respond(strings.TrimSuffix(okResponse, "k")).Close()
			if _, err := io.ReadAll(f.wantStatus(result, 200)); err != io.ErrUnexpectedEOF {
				f.Errorf("got the error %v, want an unexpected EOF", err)
			}
		},
		"early response to a large body": func(f *fixture) {
			result := f.startWith(f.Context(), "PUT", make([]byte, 16<<20))
			f.accept().receive().respond("HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n")
			f.wantStatus(result, 413)
		},
		"early response to the largest plain request": func(f *fixture) {
			result := f.startWith(f.Context(), "PUT", make([]byte, maxRequestBytes-len("/key")))
			f.accept().receive().respond("HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n")
			f.wantStatus(result, 413)
		},
	}, "http", "https")
}

func TestLimitOfResponseHeaders(t *testing.T) {
	longtest.Heavy(t)
	runWithBoth(t, map[string]func(*fixture){
		"endless 1xx": func(f *fixture) {
			result := f.start("GET")
			c := f.accept().receive()
			hint := "HTTP/1.1 103 Early Hints\r\nA: " + strings.Repeat("x", 1<<20) + "\r\n\r\n"
			_, _ = io.WriteString(c, strings.Repeat(hint, 10)+okResponse) // The client may close the connection first.
			f.wantError(result, "headers exceeded", maybeSent)
		},
		"the body does not count": func(f *fixture) {
			result := f.start("GET")
			c := f.accept().receive()
			body := strings.Repeat("x", maxHeaderBytes)
			var writer sync.WaitGroup
			writer.Go(func() { fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body) })
			f.wantBody(result, body)
			writer.Wait()
		},
	}, "http")
}

func TestBrokenConnections(t *testing.T) {
	// Once the listener is closed, a request that is wrongly resent fails with another error.
	notResent := func(method, response, message string) func(*fixture) {
		return func(f *fixture) {
			c := f.writeOnNewConn()
			f.listener.Close()
			result := f.start(method)
			c.receive().respond(response).Close()
			f.wantError(result, message, maybeSent)
		}
	}
	runWithBoth(t, map[string]func(*fixture){
		"refused": func(f *fixture) {
			f.listener.Close()
			f.wantError(f.start("PUT"), fmt.Sprintf("Put %q: dial tcp", f.base+"/key"), notSent)
		},
		"closed while idle": func(f *fixture) {
			f.writeOnNewConn().Close()
			f.awaitArrival()
			f.writeOnNewConn()
		},
		"408 while idle": func(f *fixture) {
			f.writeOnNewConn().respond("HTTP/1.1 408 Request Timeout\r\n\r\n")
			f.awaitArrival()
			f.writeOnNewConn()
		},
		"surplus response": func(f *fixture) {
			result := f.start("GET")
			f.accept().receive().respond(okResponse + "HTTP/1.1 408 Request Timeout\r\n\r\n")
			f.wantBody(result, "ok")
			if f.pool == nil { // The pool has already buffered the bytes.
				f.awaitArrival()
			}
			f.writeOnNewConn()
		},
		"a write of no bytes is resent": func(f *fixture) {
			f.writeOnNewConn()
			f.check((<-f.sockets).CloseWrite())
			f.writeOnNewConn()
		},
		"a read is resent until a new connection fails": func(f *fixture) {
			c := f.writeOnNewConn()
			result := f.start("GET")
			c.receive().Close()
			c = f.accept().receive()
			f.listener.Close()
			c.Close()
			f.wantError(result, "EOF", maybeSent)
		},
		"a resent read still counts as sent": func(f *fixture) {
			c := f.writeOnNewConn()
			f.listener.Close()
			result := f.start("GET")
			c.receive().Close()
			f.wantError(result, "refused", maybeSent)
		},
		"PUT":              notResent("PUT", "", "EOF"),
		"POST":             notResent("POST", "", "EOF"),
		"DELETE":           notResent("DELETE", "", "EOF"),
		"truncated header": notResent("GET", "HTTP/1.1 200 OK\r\n", "unexpected EOF"),
		"not HTTP":         notResent("GET", "hello\r\n", "malformed HTTP"),
	}, "http", "https")
}

func TestContexts(t *testing.T) {
	cause := errors.New("the caller gave up")
	runWithBoth(t, map[string]func(*fixture){
		"expired before the request": func(f *fixture) {
			c := f.writeOnNewConn()
			ctx, cancel := context.WithTimeout(f.Context(), 0)
			defer cancel()
			f.wantError(f.startWith(ctx, "PUT", nil), "context deadline exceeded", notSent)
			c.wantReused()
		},
		"expired during the request": func(f *fixture) {
			f.writeOnNewConn()
			ctx, cancel := context.WithTimeout(f.Context(), 5*time.Millisecond)
			defer cancel()
			err := (<-f.startWith(ctx, "PUT", nil)).err
			if urlErr, ok := errors.AsType[*url.Error](err); !ok || urlErr.Err != context.DeadlineExceeded {
				f.Errorf("got the error %v, want the context's error in a *url.Error", err)
			}
		},
		"canceled during the dial, which continues": func(f *fixture) {
			started, proceed := f.blockDials()
			ctx, cancel := context.WithCancelCause(f.Context())
			result := f.startWith(ctx, "PUT", nil)
			<-started
			cancel(cause)
			f.wantError(result, cause.Error(), notSent)
			close(proceed)
			c := f.accept().respond("") // completes the TLS handshake
			if f.pool != nil {
				f.pool.abandonedDials.Wait()
			}
			f.blockDials()
			c.wantReused()
		},
		"canceled before the response": func(f *fixture) {
			ctx, cancel := context.WithCancelCause(f.Context())
			result := f.startWith(ctx, "PUT", nil)
			c := f.accept().receive()
			cancel(cause)
			c.wantClosed()
			f.wantError(result, cause.Error(), maybeSent)
		},
		"canceled during the body": func(f *fixture) {
			ctx, cancel := context.WithCancelCause(f.Context())
			result := f.startWith(ctx, "GET", nil)
			c := f.accept().receive().respond("HTTP/1.1 200 OK\r\n\r\no")
			body := f.wantStatus(result, 200)
			cancel(cause)
			c.wantClosed()
			if _, err := io.ReadAll(body); err != cause {
				f.Errorf("got the error %v, want the context's cause", err)
			}
		},
		"canceled after the body": func(f *fixture) {
			ctx, cancel := context.WithCancel(f.Context())
			result := f.startWith(ctx, "GET", nil)
			c := f.accept().receive().respond(okResponse)
			f.wantBody(result, "ok")
			cancel()
			c.wantReused()
		},
	}, "http", "https")
}

func TestPooling(t *testing.T) {
	// openTwo returns two connections, which have become idle in this order if the pool has room for them.
	openTwo := func(f *fixture) (first, second *serverConn) {
		result := f.start("GET")
		second = f.accept().receive()
		first = f.writeOnNewConn()
		second.respond(okResponse)
		f.wantBody(result, "ok")
		return first, second
	}
	runWithBoth(t, map[string]func(*fixture){
		"limit": func(f *fixture) {
			f.settings.MaxIdleConnsPerHost = 1
			first, second := openTwo(f)
			second.wantClosed()
			first.wantReused()
		},
		"the latest connection is reused": func(f *fixture) {
			_, second := openTwo(f)
			second.wantReused()
		},
		"idle timeout": func(f *fixture) {
			f.settings.IdleConnTimeout = 10 * time.Millisecond
			first, second := openTwo(f)
			first.wantClosed()
			second.wantClosed()
			f.writeOnNewConn().wantClosed()
		},
		"a free connection overtakes a dial": func(f *fixture) {
			first := f.start("GET")
			c := f.accept().receive()
			started, _ := f.blockDials()
			second := f.start("GET")
			<-started
			c.respond(okResponse)
			f.wantBody(first, "ok")
			c.receive().respond(okResponse)
			f.wantBody(second, "ok")
		},
		"Close lets a request finish": func(f *fixture) {
			result := f.start("PUT")
			busy := f.accept().receive()
			idle := f.writeOnNewConn()
			f.closeClient()
			idle.wantClosed()
			busy.respond(okResponse)
			f.wantBody(result, "ok")
			busy.wantClosed()
			f.writeOnNewConn()
		},
		"Close lets a request dial": func(f *fixture) {
			started, proceed := f.blockDials()
			result := f.start("PUT")
			<-started
			f.closeClient()
			close(proceed)
			f.accept().receive().respond(okResponse)
			f.wantBody(result, "ok")
		},
	}, "http", "https")
}

func TestTLSFailures(t *testing.T) {
	runWithBoth(t, map[string]func(*fixture){
		"unknown CA": func(f *fixture) {
			f.settings.TLSClientConfig.RootCAs = x509.NewCertPool()
			result := f.start("PUT")
			f.accept().wantClosed()
			if err := f.wantError(result, x509.UnknownAuthorityError{}.Error(), notSent); !errors.As(err, new(*tls.CertificateVerificationError)) {
				f.Errorf("the error %v has lost its type", err)
			}
		},
		"wrong name": func(f *fixture) {
			f.settings.TLSClientConfig.ServerName = "other.invalid"
			result := f.start("PUT")
			f.accept().wantClosed()
			if err := f.wantError(result, "other.invalid", notSent); !errors.As(err, new(x509.HostnameError)) {
				f.Errorf("the error %v has lost its type", err)
			}
		},
		"no client certificate": func(f *fixture) {
			f.serverTLS.ClientAuth = tls.RequireAnyClientCert
			result := f.start("PUT")
			f.accept().wantClosed()
			const certificateRequired = tls.AlertError(116)
			f.wantError(result, certificateRequired.Error(), maybeSent)
		},
		"plain HTTP": func(f *fixture) {
			f.serverTLS = nil
			result := f.start("PUT")
			f.accept().respond(okResponse)
			f.wantError(result, http.ErrSchemeMismatch.Error(), notSent)
		},
		"handshake timeout": func(f *fixture) {
			f.settings.TLSHandshakeTimeout = time.Millisecond
			if err := f.wantError(f.start("PUT"), "TLS handshake time", notSent); errors.Is(err, context.DeadlineExceeded) {
				f.Errorf("the error %v looks like the caller's deadline", err)
			}
		},
	}, "https")
}

func TestInvalidHeaderIsNotSent(t *testing.T) {
	scenarios := map[string]func(*fixture){}
	for _, field := range []Field{{"A", "1\r\nB: 2"}, {"A", "\x00"}, {"A", "\x7f"}, {"A B", "1"}, {"A:", "1"}, {"", "1"}} {
		scenarios[fmt.Sprintf("%q", field)] = func(f *fixture) {
			f.listener.Close()
			f.wantError(f.startWith(f.Context(), "PUT", nil, field), "invalid header", notSent)
		}
	}
	runWithBoth(t, scenarios, "http")
}

func TestUnsupportedSettings(t *testing.T) {
	errDialed := errors.New("the pool has dialed")
	for _, tc := range []struct {
		base  string
		ctx   context.Context
		proxy *url.URL
		want  error
	}{
		{"http://[::1]:1/base", t.Context(), nil, errDialed},
		{"http://localhost", t.Context(), &url.URL{Host: "localhost:1"}, ErrUnsupported},
		{"http://localhost", httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{}), nil, ErrUnsupported},
		{"http://localhost/a%2Fb", t.Context(), nil, ErrUnsupported},
		{"http://bücher.invalid", t.Context(), nil, ErrUnsupported},
		{"http://[::1%25lo]:1", t.Context(), nil, ErrUnsupported},
	} {
		dial := func(context.Context, string, string) (net.Conn, error) { return nil, errDialed }
		pool := NewPool(tc.base, &http.Transport{DialContext: dial, Proxy: http.ProxyURL(tc.proxy)}, nil)
		if _, err := pool.Do(tc.ctx, "GET", "/", nil, nil); !errors.Is(err, tc.want) {
			t.Errorf("%s with the proxy %v: got the error %v, want %v", tc.base, tc.proxy, err, tc.want)
		}
		pool.Close()
	}
}

func TestRejectedConnectionGetsNoRequest(t *testing.T) {
	f := newFixture(t, "https", false)
	f.pool = NewPool(f.base, f.settings, func(context.Context, net.Conn) error { return errors.New("another node") })
	result := f.start("PUT")
	f.accept().wantClosed()
	f.wantError(result, "another node", notSent)
}

// Each caller must get its own response, and must not be affected by the cancellation of other requests.
func TestConcurrentRequestsWithCancellation(t *testing.T) {
	f := newFixture(t, "http", true)
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.URL.RawQuery) })}
	var serving, callers sync.WaitGroup
	serving.Go(func() { server.Serve(f.listener) })
	for caller := range 16 {
		callers.Go(func() {
			for i := range 40 {
				timeout := hangTimeout
				if caller%2 == 0 {
					timeout = time.Duration(i) * 50 * time.Microsecond
				}
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				want := fmt.Sprintf("%d-%d", caller, i)
				var got []byte
				resp, err := f.pool.Do(ctx, "PUT", "/?"+want, nil, nil)
				if err == nil {
					got, err = io.ReadAll(resp.Body)
					resp.Body.Close()
				}
				cancel()
				timedOut := timeout < hangTimeout && errors.Is(err, context.DeadlineExceeded)
				if !timedOut && (err != nil || string(got) != want) {
					t.Errorf("got the body %q and the error %v, want %q", got, err, want)
				}
			}
		})
	}
	callers.Wait()
	f.pool.Close()
	for len(f.sockets) > 0 {
		if (<-f.sockets).Close() == nil {
			t.Error("a connection was still open after Close")
		}
	}
	server.Close()
	serving.Wait()
}

// FuzzAppendRequest checks that a plain request has the bytes that net/http would send.
func FuzzAppendRequest(f *testing.F) {
	for _, method := range []string{"GET", "HEAD", "PUT", "POST", "DELETE", "PATCH"} {
		f.Add(method, "/buckets/%2E%2E/keys/a%2Fb?r=2&x=a+b", "M", "é", "")
		f.Add(method, "/a?", "idempotency-key", "", "value")
	}
	for _, target := range []string{"", "a", "/a b", "/a#b", "/%zz", "/é", "/a\r\n", "//a/../b"} {
		f.Add("GET", target, "A", "1", "")
	}
	for _, name := range []string{"Host", "User-Agent", "Content-Length", "Transfer-Encoding", "Trailer", "A B", "A"} {
		f.Add("PUT", "/", name, "1", "value")
		f.Add("PUT", "/", name, " 1", "value")
	}
	base := &url.URL{Scheme: "http", Host: "localhost:1", Path: "/base"}
	f.Fuzz(func(t *testing.T, method, target, name, value, body string) {
		header := []Field{{"M", "2"}, {name, value}, {"M", "1"}}
		if !isPlainRequest(method, target, header, []byte(body)) {
			return
		}
		got := appendRequest(nil, base, method, target, slices.Clone(header), []byte(body))
		req, err := newHTTPRequest(t.Context(), method, base.String()+target, header, []byte(body))
		if err != nil {
			t.Fatal(err)
		}
		var want bytes.Buffer
		if err := req.Write(&want); err != nil || !bytes.Equal(got, want.Bytes()) {
			t.Errorf("got %q, but net/http sends %q with the error %v", got, &want, err)
		}
	})
}
