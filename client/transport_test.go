//go:build unix

package client

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client/internal/synchttp"
)

// countingTransport counts the requests that go through net/http.
type countingTransport struct {
	http.RoundTripper
	requests int
}

func (t *countingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	t.requests++
	return t.RoundTripper.RoundTrip(req)
}

func TestWhichRequestsUseNetHTTP(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Security-Policy", nodeCSP)
		_, _ = io.WriteString(w, `{"id":"n1"}`)
	}))
	defer server.Close()
	// The check of a member has a fixed timeout. Virtual time stands still while the client waits for a socket.
	synctest.Test(t, func(t *testing.T) {
		open := func(httpClient *http.Client) *Client {
			t.Cleanup(server.Client().CloseIdleConnections)
			return NewForSockets(t, Config{Endpoints: []string{server.URL}, HTTPClient: httpClient})
		}
		member := func(parent *Client, id string) *Client {
			s := newMemberSet(parent, []RouteMember{{ID: id, HTTP: server.Listener.Addr().String()}})
			t.Cleanup(s.close)
			return s.client
		}
		closed := open(nil)
		closed.Close()
		get := call{method: "GET", path: "/" + escapeSegment("a b/ü"), accept: acceptValues, query: url.Values{"r": {"2"}}}
		for _, tc := range []struct {
			name   string
			client *Client
			call   call
			want   int
		}{
			{"read", open(nil), get, 0},
			{"write", open(nil), call{method: "PUT", path: "/a", write: true, body: make([]byte, 1<<10)}, 0},
			{"session", open(nil).Session().Client, get, 0},
			{"member", member(open(nil), "n1"), get, 0},
			{"large write", open(nil), call{method: "PUT", path: "/a", write: true, body: make([]byte, 16<<10)}, 1},
			{"stream", open(nil), call{method: "GET", path: "/a", stream: true}, 1},
			{"after Close", closed, get, 1},
			{"HTTPClient", open(server.Client()), get, 1},
			{"member with HTTPClient", member(open(server.Client()), "n1"), get, 1},
		} {
			counter := &countingTransport{RoundTripper: tc.client.http.Transport}
			tc.client.http = &http.Client{Transport: counter}
			resp, err := tc.client.roundTrip(t.Context(), server.URL, tc.call, time.Minute)
			if err != nil || counter.requests != tc.want {
				t.Fatalf("%s: net/http sent %d requests, want %d; the error is %v", tc.name, counter.requests, tc.want, err)
			}
			if resp.stream != nil {
				resp.stream.Close()
			}
		}
		if _, err := member(open(nil), "n2").roundTrip(t.Context(), server.URL, get, time.Minute); !neverSent(err) {
			t.Errorf("a request to the wrong member returned the error %v, want an error that shows that nothing was sent", err)
		}
	})
}

// The error of an interrupted handshake is an ordinary EOF or reset, so only the transport knows that nothing was sent.
func TestWriteAfterInterruptedHandshakeWasNotSent(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var server sync.WaitGroup
	defer server.Wait()
	defer listener.Close()
	server.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conn.Close()
		}
	})
	for name, httpClient := range map[string]*http.Client{"pool": nil, "net/http": {Transport: newTransport(nil)}} {
		c := NewForSockets(t, Config{Endpoints: []string{"https://" + listener.Addr().String()}, HTTPClient: httpClient, Retries: -1})
		_, err := c.Put(t.Context(), Key{Bucket: "b", Key: "k"}, Value{}, PutOptions{})
		if !errors.Is(err, ErrUnreachable) || errors.As(err, new(*IndeterminateError)) {
			t.Errorf("%s: got the error %v, want ErrUnreachable without an unknown outcome", name, err)
		}
	}
}

func TestTarget(t *testing.T) {
	for want, cl := range map[string]call{
		"?a+b=%26&a+b=&timeout=1000&w=2": {query: url.Values{"w": {"2"}, "a b": {"&", ""}}},
		"?timeout=5":                     {query: url.Values{"timeout": {"5"}}},
		"/a?":                            {path: "/a", omitTimeout: true},
	} {
		if got := cl.target(time.Second); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestExtraHeadersDoNotReplaceTheClientsOwn(t *testing.T) {
	c := &Client{cfg: Config{Token: "secret"}}
	want := append(c.appendHeader(nil, call{}), synchttp.Field{Name: "Link", Value: "a"}, synchttp.Field{Name: "Link", Value: "b"})
	got := c.appendHeader(nil, call{header: http.Header{"Authorization": {"other"}, "Accept-Encoding": {"gzip"}, "Link": {"a", "b"}}})
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
