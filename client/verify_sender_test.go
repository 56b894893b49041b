package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/client"
)

// respond returns a handler that gives every request the same response. The headers are pairs of a name and a value.
func respond(status int, body string, headers ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for i := 0; i < len(headers); i += 2 {
			w.Header().Set(headers[i], headers[i+1])
		}
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}
}

// withPing responds to /ping as nodes and Riak do, and counts those requests.
func withPing(pings *atomic.Int32, next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/ping" {
			next(w, r)
			return
		}
		pings.Add(1)
		fmt.Fprint(w, "OK")
	}
}

// listen starts a server that adds no headers to those of the handler, and returns its URL.
func listen(t *testing.T, h http.HandlerFunc) string {
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	return srv.URL
}

func errorOf[T any](_ T, err error) error { return err }

func TestNoCallTrustsAForeignServer(t *testing.T) {
	page := respond(200, "<html>Back soon</html>", "Content-Type", "text/html")
	for name, handler := range map[string]http.HandlerFunc{
		"a maintenance page":             page,
		"a page, with /ping passed on":   withPing(new(atomic.Int32), page),
		"OK":                             respond(200, "OK"),
		"an empty 200":                   respond(200, ""),
		"JSON":                           respond(200, `{"status":200}`, "Content-Type", "application/json"),
		"201":                            respond(201, "", "Location", "/things/1"),
		"202":                            respond(202, ""),
		"204":                            respond(204, ""),
		"404 with the text of a node":    respond(404, "not found\n"),
		"404 page, with /ping passed on": withPing(new(atomic.Int32), respond(404, "<html>Not here</html>", "Content-Type", "text/html")),
		"a redirect to a login page":     respond(302, "", "Location", "/login?state=secret"),
	} {
		c := client.NewForSockets(t, client.Config{Endpoints: []string{listen(t, handler)}, Retries: -1})
		ctx, bucket := t.Context(), client.Bucket{Name: "b"}
		key := bucket.Key("k")
		_, _, created := c.Create(ctx, bucket, client.Value{}, client.PutOptions{})
		for call, err := range map[string]error{
			"Get":           errorOf(c.Get(ctx, key, client.GetOptions{})),
			"Head":          errorOf(c.Head(ctx, key, client.GetOptions{})),
			"Put":           errorOf(c.Put(ctx, key, client.Value{}, client.PutOptions{})),
			"Create":        created,
			"Delete":        errorOf(c.Delete(ctx, key, client.DeleteOptions{Context: "c"})),
			"SetProperties": c.SetProperties(ctx, bucket, map[string]any{"r": 1}),
			"Properties":    errorOf(c.Properties(ctx, bucket)),
			"Cluster":       errorOf(c.Cluster(ctx)),
			"PauseCopying":  c.PauseCopying(ctx),
			"Count":         errorOf(c.Count(ctx, bucket, client.ListOptions{})),
		} {
			if !errors.Is(err, client.ErrNotNode) || !errors.Is(err, client.ErrUnreachable) || strings.Contains(err.Error(), "secret") {
				t.Errorf("%s against %s: got %v, want ErrNotNode", call, name, err)
			}
		}
		for call, err := range map[string]error{
			"BatchDo":    errorOf(c.BatchDo(ctx, bucket, []client.BatchOp{{Kind: client.BatchPut, Key: "k"}}, client.BatchOptions{})),
			"Keys":       errorOf(collect(c.Keys(ctx, bucket, client.ListOptions{}))),
			"DropBucket": errorOf(c.DropBucket(ctx, bucket, client.DropOptions{})),
		} {
			if err == nil || errors.Is(err, client.ErrNotFound) {
				t.Errorf("%s against %s: got %v, want a failure", call, name, err)
			}
		}
	}
}

func TestForeignEndpointIsSkipped(t *testing.T) {
	c := client.NewForSockets(t, client.Config{Endpoints: []string{
		listen(t, respond(200, "Back soon")), listen(t, respond(204, "", "X-Cartwheel-Receipt", "replicas=2")),
	}})
	for range 3 {
		if o, err := c.Put(t.Context(), client.Key{Bucket: "b", Key: "k"}, client.Value{}, client.PutOptions{}); err != nil || o.Receipt.Replicas != 2 {
			t.Fatalf("got %+v, %v; want the response of the node", o, err)
		}
	}
}

// An http.Client repeats a PUT as a GET when it follows a 301, and the node then returns the old value.
func TestRedirectThatTurnsAWriteIntoARead(t *testing.T) {
	node := listen(t, respond(200, "old", "X-Riak-Vclock", "c"))
	c := client.NewForSockets(t, client.Config{Endpoints: []string{listen(t, respond(301, "", "Location", node))}, Retries: -1, HTTPClient: &http.Client{}})
	key := client.Key{Bucket: "b", Key: "k"}
	if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); !errors.Is(err, client.ErrNotNode) {
		t.Errorf("Put: got %v, want ErrNotNode", err)
	}
	if _, err := c.Get(t.Context(), key, client.GetOptions{}); err != nil {
		t.Errorf("Get: %v", err)
	}
}

func TestNodesAndRiakAreRecognized(t *testing.T) {
	for name, server := range map[string]struct {
		headers []string
		pinged  bool
	}{
		"a node":              {[]string{"X-Cartwheel-Receipt", "n=3"}, false},
		"Riak":                {[]string{"Server", "MochiWeb/1.1 WebMachine/1.10.9 (cafe not found)"}, false},
		"Riak behind a proxy": {[]string{"Server", "nginx"}, true},
	} {
		var pings atomic.Int32
		c := client.NewForSockets(t, client.Config{Retries: -1, Endpoints: []string{listen(t, withPing(&pings, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				respond(404, "not found\n", server.headers...)(w, r)
			} else {
				respond(204, "", server.headers...)(w, r)
			}
		}))}})
		key := client.Key{Bucket: "b", Key: "k"}
		if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
			t.Errorf("Put to %s: %v", name, err)
		}
		if _, err := c.Get(t.Context(), key, client.GetOptions{}); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("Get from %s: got %v, want ErrNotFound", name, err)
		}
		if pinged := pings.Load() > 0; pinged != server.pinged {
			t.Errorf("%s received %d pings", name, pings.Load())
		}
	}
}

func TestErrorNamesAProxyThatTouchesEscapedSlashes(t *testing.T) {
	for proxy, handler := range map[string]http.HandlerFunc{
		"decodes": respond(404, "there is no such resource", "X-Cartwheel-Error-Code", "unknown_route",
			"Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; sandbox"),
		"redirects":           respond(307, "", "Location", "/buckets/b/keys/app/db"),
		"refuses with a page": respond(404, "<html>Not Found</html>", "Content-Type", "text/html"),
		"refuses with a text": respond(404, "No route"),
	} {
		c := client.NewForSockets(t, client.Config{Endpoints: []string{listen(t, withPing(new(atomic.Int32), handler))}, Retries: -1})
		for name, wantAdvice := range map[string]bool{"app/db": true, "app%2Fdb": false} {
			key := client.Key{Bucket: "b", Key: name}
			for call, err := range map[string]error{
				"Get":    errorOf(c.Get(t.Context(), key, client.GetOptions{})),
				"Head":   errorOf(c.Head(t.Context(), key, client.GetOptions{})),
				"Put":    errorOf(c.Put(t.Context(), key, client.Value{}, client.PutOptions{})),
				"Delete": errorOf(c.Delete(t.Context(), key, client.DeleteOptions{})),
			} {
				if err == nil || errors.Is(err, client.ErrNotFound) || strings.Contains(err.Error(), "no proxy decodes") != wantAdvice {
					t.Errorf("%s of %q returns %v if the proxy %s", call, name, err, proxy)
				}
			}
		}
	}
}
