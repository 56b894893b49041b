package httpapi_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/rawhttp"
)

// These tests reproduce the behaviour of Riak's clients where it differs from curl's. They are
// based on the source of the official Python, Ruby and Erlang clients, riak-js and nodiak.

// Clients such as Python's http.client send the whole request before they read. They must receive
// the error for any rejected request, and be able to reuse the connection.
func TestClientsSendBeforeTheyRead(t *testing.T) {
	longtest.Heavy(t)
	long := strings.Repeat("x", 3<<20)
	for name, test := range map[string]struct {
		request, headers string
		status           int
	}{
		"a value that is too long":       {"PUT " + KeyPath, "Content-Type: a/b", 413},
		"a batch that is too long":       {"POST " + BatchPath, "Content-Type: application/x-ndjson", 413},
		"properties that are too long":   {"PUT " + BucketProps, "Content-Type: application/json", 413},
		"a condition that does not hold": {"PUT " + KeyPath, "Content-Type: a/b\r\nIf-Match: \"x\"", 412},
		"a foreign context":              {"PUT " + KeyPath, "Content-Type: a/b\r\nX-Riak-Vclock: zzzz", 400},
		"no type of content":             {"POST /buckets/b/keys", "X-Y: z", 400},
		"an unknown bucket type":         {"PUT /types/nope" + KeyPath, "Content-Type: a/b", 404},
		"another path":                   {"POST /nowhere", "Content-Type: a/b", 404},
		"another method":                 {"POST /buckets", "Content-Type: a/b", 405},
	} {
		for framing, body := range map[string]string{
			fmt.Sprintf("Content-Length: %d", 3*len(long)): long + long + long, // beyond the limit of a batch
			"Transfer-Encoding: chunked":                   chunked(long, 3),
		} {
			t.Run(name+", "+framing[:8], func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cl := NewCluster(t)
					// The connection is unbuffered, so a write blocks until the server has read it.
					c := serve(t, cl.NewAPI(t)).Dial()
					defer c.Close()
					if _, err := io.WriteString(c, test.request+" HTTP/1.1\r\nHost: x\r\n"+test.headers+"\r\n"+framing+"\r\n\r\n"+body); err != nil {
						t.Fatalf("the request cannot be sent to its end: %v", err)
					}
					in := bufio.NewReader(c)
					r, err := http.ReadResponse(in, nil)
					if err != nil {
						t.Fatal(err)
					}
					if ReadText(t, r); r.StatusCode != test.status || r.Close || len(cl.Puts) > 0 {
						t.Errorf("got %d, close %v, %d writes", r.StatusCode, r.Close, len(cl.Puts))
					}
					if r, body := rawhttp.Exchange(t, c, in, "GET /ping HTTP/1.1\r\nHost: x\r\n\r\n"); r.StatusCode != 200 || body != "OK" {
						t.Errorf("the next request on this connection: %d %q", r.StatusCode, body)
					}
				})
			})
		}
	}
}

// curl sends "Expect: 100-continue" before a large body, and gets the error without having to send
// the body.
func TestExpectContinueIsRejectedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := serve(t, NewCluster(t).NewAPI(t)).Dial()
		defer c.Close()
		r, _ := rawhttp.Exchange(t, c, bufio.NewReader(c), putRequest("Content-Length: 3000000\r\nExpect: 100-continue\r\n", ""))
		if r.StatusCode != 413 {
			t.Errorf("got %d", r.StatusCode)
		}
	})
}

// nodiak reads the content type of every response before it checks for a body.
func TestEveryResponseHasContentType(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	Put(t, a, KeyPath, "x")
	for _, request := range []struct {
		method, path, body, kind string
		status                   int
	}{
		{"PUT", KeyPath, "x", "a/b", 204},
		{"PUT", KeyPath + "?returnbody=true", "", "a/b", 300},
		{"POST", "/buckets/b/keys", "x", "a/b", 201},
		{"DELETE", KeyPath, "", "", 204},
		{"DELETE", KeyPath, "", "", 404},
		{"HEAD", KeyPath, "", "", 404},
		{"DELETE", "/riak/b/k2", "", "", 404},
		{"PUT", "/buckets/b/keys/empty?returnbody=true", "", "a/b", 204},
		{"PUT", BucketProps, `{"props":{"r":1}}`, "application/json", 204},
		{"DELETE", BucketProps, "", "", 204},
		{"PUT", "/riak/b", `{"props":{"r":1}}`, "application/json", 204},
		{"PUT", "/types/t/props", `{"props":{}}`, "application/json", 204},
		{"GET", "/buckets/b/keys", "", "", 200},
		{"HEAD", "/buckets?buckets=true", "", "", 200},
		{"GET", "/buckets/b/index/x_bin/1", "", "", 501},
		{"POST", "/mapred", "{}", "application/json", 501},
	} {
		var headers []string
		if request.kind != "" {
			headers = []string{"Content-Type", request.kind}
		}
		r := WantResponse(t, Do(a, request.method, request.path, request.body, headers...), request.status, "-")
		if kind := r.Header.Get("Content-Type"); !strings.Contains(kind, "/") {
			t.Errorf("%s %s: the content type is %q", request.method, request.path, kind)
		}
	}
}

// Clients spell true in different ways, and riak-js lists keys with keys=keys.
func TestClientSpellingsOfTrue(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for value, status := range map[string]int{"true": 200, "True": 200, "TRUE": 200, "1": 200, "yes": 200, "false": 204, "0": 204, "": 204, "maybe": 204} {
		WantResponse(t, Do(a, "PUT", "/buckets/b/keys/k"+value+"?returnbody="+value, "x", "Content-Type", "text/plain"), status, "-")
	}
	WantResponse(t, Do(a, "GET", "/riak/c?keys=keys&props=false", ""), 200, `{"keys":[]}`+"\n")
}

// Unsupported Riak features return 501, because riak-js treats a 404 as an empty result and the
// Ruby client as a counter of 0. The test suites of several clients skip their index tests if they
// see indexes_not_supported, which an API without Config.Indexes returns.
func TestUnsupportedRiakFeaturesReturn501(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for request, reason := range map[string]string{
		"GET /buckets/b/index/age_int/30":                  "indexes_not_supported",
		"GET /buckets/b/index/age_int/30/40?max_results=5": "indexes_not_supported",
		"POST /mapred/?chunked=true":                       "MapReduce",
		"GET /solr/b/select?q=x":                           "search",
		"GET /search/index/b":                              "search",
		"GET /buckets/b/keys/k/_,_,_":                      "link walking",
		"GET /riak/b/k/people,friend,1/_,_,_":              "link walking",
	} {
		method, path, _ := strings.Cut(request, " ")
		r := Do(a, method, path, "")
		if body := ReadText(t, r); r.StatusCode != 501 || !strings.Contains(body, reason) {
			t.Errorf("%s: %d %s", request, r.StatusCode, body)
		}
	}
}

// A path with too many segments gets a hint about %2F, because its likely cause is an unescaped
// slash in a name.
func TestSlashInName(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for path, hinted := range map[string]bool{
		"/buckets/b/keys/a/b": true, "/types/default/buckets/b/keys/a/b": true, "/riak/b/a/b": true, "/buckets/a/b/props": true,
		"/buckets/b/keys/a%2Fb": false, "/nosuch": false, "/a/b/c/d": false, "/types": false,
	} {
		r := Do(a, "GET", path, "")
		if body := ReadText(t, r); strings.Contains(body, "%2F") != hinted || hinted && r.StatusCode != 404 {
			t.Errorf("%s: %d %s", path, r.StatusCode, body)
		}
	}
}

// Riak's clients split a streamed list in different ways, none of them with a JSON parser.
// Keep-alives must not make any of them lose a name.
func TestClientsCanSplitStreams(t *testing.T) {
	names := func(t *testing.T, object string) []string {
		var o struct{ Keys []string }
		if err := json.Unmarshal([]byte(object), &o); err != nil {
			t.Errorf("%q: %v", object, err)
		}
		return o.Keys
	}
	for client, read := range map[string]func(t *testing.T, chunks []timedChunk) []string{
		"python: an object ends with the next brace": func(t *testing.T, chunks []timedChunk) (found []string) {
			for object := range strings.SplitAfterSeq(joined(chunks), "}") {
				if object != "" {
					found = append(found, names(t, object)...)
				}
			}
			return found
		},
		"ruby: an object ends where the next one begins, and the last one is not looked at": func(t *testing.T, chunks []timedChunk) (found []string) {
			objects := strings.Split(joined(chunks), "}{")
			for i, object := range objects[:len(objects)-1] {
				if i > 0 {
					object = "{" + object
				}
				found = append(found, names(t, object+"}")...)
			}
			return found
		},
		"riak-js: a chunk completes one object at most": func(t *testing.T, chunks []timedChunk) (found []string) {
			var kept string
			for _, c := range chunks {
				kept += c.body
				end := strings.Index(kept, "}{")
				if end < 0 && strings.HasSuffix(kept, "}") {
					end = len(kept) - 1
				}
				if end > 0 {
					found = append(found, names(t, kept[:end+1])...)
					kept = kept[end+1:]
				}
			}
			return found
		},
	} {
		t.Run(client, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cl := NewCluster(t)
				cl.OnList = slowLister(nil, 5*time.Second, 0, 35*time.Second, time.Millisecond, 12*time.Second, 15*time.Second)
				c := serve(t, cl.NewAPI(t)).Dial()
				defer c.Close()
				in := bufio.NewReader(c)
				sendGet(t, c, in, "/buckets/b/keys?keys=stream")
				chunks, err := readChunks(in, time.Now())
				if err != nil {
					t.Fatal(err)
				}
				if got := strings.Join(read(t, chunks), " "); got != "k0 k1 k2 k3 k4" {
					t.Errorf("got %s of %q", got, joined(chunks))
				}
			})
		})
	}
}

func joined(chunks []timedChunk) string {
	var b strings.Builder
	for _, c := range chunks {
		b.WriteString(c.body)
	}
	return b.String()
}
