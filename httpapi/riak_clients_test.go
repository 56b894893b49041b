package httpapi

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// These tests reproduce the behaviour of Riak's clients where it differs from curl's. They are
// based on the source of the official Python, Ruby and Erlang clients, riak-js and nodiak.

// reencoded decodes and encodes a context, as the Python and Erlang clients do before they send it
// back.
func reencoded(t *testing.T, context string) string {
	t.Helper()
	b, err := base64.StdEncoding.DecodeString(context)
	if err != nil || len(b) == 0 {
		t.Fatalf("the context %q is no base64 of the standard alphabet with padding: %v", context, err)
	}
	return base64.StdEncoding.EncodeToString(b)
}

// Every returned context survives base64 decoding and encoding. Contexts in the encoding of version
// 0.1.0 remain valid too.
func TestClientsEncodeContextsAgain(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	for _, key := range []string{"a", "bb", "ccc", "dddd", "eeeee"} {
		at := "/buckets/b/keys/" + key
		put(t, a, at, "1")
		r := wantResponse(t, do(a, "GET", at, ""), 200, "1")
		context := r.Header.Get("X-Riak-Vclock")
		r = wantResponse(t, do(a, "PUT", at+"?returnbody=true", "2", "Content-Type", "text/plain", "X-Riak-Vclock", reencoded(t, context)), 200, "2")
		wantResponse(t, do(a, "PUT", at, "3", "Content-Type", "text/plain", "X-Riak-If-Not-Modified", reencoded(t, r.Header.Get("X-Riak-Vclock"))), 204, "")
		r = wantResponse(t, do(a, "GET", at, ""), 200, "3")
		old := vclock.PlainContext(r.Header.Get("X-Riak-Vclock"))
		wantResponse(t, do(a, "PUT", at, "4", "Content-Type", "text/plain", "X-Riak-If-Not-Modified", old, "X-Riak-Vclock", old), 204, "")
		r = wantResponse(t, do(a, "GET", at, ""), 200, "4")
		wantResponse(t, do(a, "DELETE", at, "", "X-Riak-Vclock", reencoded(t, r.Header.Get("X-Riak-Vclock"))), 204, "")
		r = wantResponse(t, do(a, "GET", at, ""), 404, "not found\n")

		reply := sendBatch(t, a, batchPath, `{"op":"put","key":"`+key+`","value":"5","context":"`+reencoded(t, r.Header.Get("X-Riak-Vclock"))+`"}`,
			`{"op":"get","key":"`+key+`"}`)
		if *reply[1].Value != "5" || reencoded(t, reply[0].Context) != reply[1].Context {
			t.Errorf("got %+v", reply)
		}
	}
}

// While a member runs version 0.1.0, contexts use the encoding that it accepts.
func TestPlainContexts(t *testing.T) {
	c := newFakeCluster(t)
	a, err := New(Config{Coordinator: c, Properties: c, Node: c, PlainContexts: func() bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"a", "bb", "ccc", "dddd", "eeeee"} {
		at := "/buckets/b/keys/" + key
		put(t, a, at, "1", "X-Cartwheel-Request-Id", strings.Repeat("1f", 16))
		contexts := []string{wantResponse(t, do(a, "GET", at, ""), 200, "1").Header.Get("X-Riak-Vclock")}
		for _, line := range sendBatch(t, a, batchPath, `{"op":"get","key":"`+key+`"}`, `{"op":"put","key":"`+key+`","value":"2","context":"`+contexts[0]+`"}`) {
			contexts = append(contexts, line.Context)
		}
		for _, context := range contexts {
			if context == "" || strings.ContainsAny(context, "+/=") {
				t.Errorf("%s: the first version refuses the context %q", key, context)
			}
			bind := ring.Hash(c.Ring().Cluster(), ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}.Name())
			if clock, err := vclock.DecodeContext(context, bind); err != nil || slices.ContainsFunc(clock, vclock.Dot.IsMark) {
				t.Errorf("%s: the first version would keep all of %v for ever (%v)", key, clock, err)
			}
		}
	}
}

// Clients such as Python's http.client send the whole request before they read. They must receive
// the error for any rejected request, and be able to reuse the connection.
//
//test:heavy
func TestClientsSendBeforeTheyRead(t *testing.T) {
	long := strings.Repeat("x", 3<<20)
	for name, test := range map[string]struct {
		request, headers string
		status           int
	}{
		"a value that is too long":       {"PUT " + keyPath, "Content-Type: a/b", 413},
		"a batch that is too long":       {"POST " + batchPath, "Content-Type: application/x-ndjson", 413},
		"properties that are too long":   {"PUT " + bucketProps, "Content-Type: application/json", 413},
		"a condition that does not hold": {"PUT " + keyPath, "Content-Type: a/b\r\nIf-Match: \"x\"", 412},
		"a foreign context":              {"PUT " + keyPath, "Content-Type: a/b\r\nX-Riak-Vclock: zzzz", 400},
		"no type of content":             {"POST /buckets/b/keys", "X-Y: z", 400},
		"an unknown bucket type":         {"PUT /types/nope" + keyPath, "Content-Type: a/b", 404},
		"another path":                   {"POST /nowhere", "Content-Type: a/b", 404},
		"another method":                 {"POST /buckets", "Content-Type: a/b", 405},
	} {
		for framing, body := range map[string]string{
			fmt.Sprintf("Content-Length: %d", 3*len(long)): long + long + long, // beyond the limit of a batch
			"Transfer-Encoding: chunked":                   chunked(long, 3),
		} {
			t.Run(name+", "+framing[:8], func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					cl := newFakeCluster(t)
					// The connection is unbuffered, so a write blocks until the server has read it.
					c := serve(t, cl.newAPI(t)).Dial()
					defer c.Close()
					if _, err := io.WriteString(c, test.request+" HTTP/1.1\r\nHost: x\r\n"+test.headers+"\r\n"+framing+"\r\n\r\n"+body); err != nil {
						t.Fatalf("the request cannot be sent to its end: %v", err)
					}
					in := bufio.NewReader(c)
					r, err := http.ReadResponse(in, nil)
					if err != nil {
						t.Fatal(err)
					}
					if readText(t, r); r.StatusCode != test.status || r.Close || len(cl.puts) > 0 {
						t.Errorf("got %d, close %v, %d writes", r.StatusCode, r.Close, len(cl.puts))
					}
					if r, body := exchangeRaw(t, c, in, "GET /ping HTTP/1.1\r\nHost: x\r\n\r\n"); r.StatusCode != 200 || body != "OK" {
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
		c := serve(t, newFakeCluster(t).newAPI(t)).Dial()
		defer c.Close()
		r, _ := exchangeRaw(t, c, bufio.NewReader(c), putRequest("Content-Length: 3000000\r\nExpect: 100-continue\r\n", ""))
		if r.StatusCode != 413 {
			t.Errorf("got %d", r.StatusCode)
		}
	})
}

// nodiak reads the content type of every response before it checks for a body.
func TestEveryResponseHasContentType(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	put(t, a, keyPath, "x")
	for _, request := range []struct {
		method, path, body, kind string
		status                   int
	}{
		{"PUT", keyPath, "x", "a/b", 204},
		{"PUT", keyPath + "?returnbody=true", "", "a/b", 300},
		{"POST", "/buckets/b/keys", "x", "a/b", 201},
		{"DELETE", keyPath, "", "", 204},
		{"DELETE", keyPath, "", "", 404},
		{"HEAD", keyPath, "", "", 404},
		{"DELETE", "/riak/b/k2", "", "", 404},
		{"PUT", "/buckets/b/keys/empty?returnbody=true", "", "a/b", 204},
		{"PUT", bucketProps, `{"props":{"r":1}}`, "application/json", 204},
		{"DELETE", bucketProps, "", "", 204},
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
		r := wantResponse(t, do(a, request.method, request.path, request.body, headers...), request.status, "-")
		if kind := r.Header.Get("Content-Type"); !strings.Contains(kind, "/") {
			t.Errorf("%s %s: the content type is %q", request.method, request.path, kind)
		}
	}
}

// Clients spell true in different ways, and riak-js lists keys with keys=keys.
func TestClientSpellingsOfTrue(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	for value, status := range map[string]int{"true": 200, "True": 200, "TRUE": 200, "1": 200, "yes": 200, "false": 204, "0": 204, "": 204, "maybe": 204} {
		wantResponse(t, do(a, "PUT", "/buckets/b/keys/k"+value+"?returnbody="+value, "x", "Content-Type", "text/plain"), status, "-")
	}
	wantResponse(t, do(a, "GET", "/riak/c?keys=keys&props=false", ""), 200, `{"keys":[]}`+"\n")
}

// Unsupported Riak features return 501, because riak-js treats a 404 as an empty result and the
// Ruby client as a counter of 0. The test suites of several clients skip their index tests if they
// see indexes_not_supported, which an API without Config.Indexes returns.
func TestUnsupportedRiakFeaturesReturn501(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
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
		r := do(a, method, path, "")
		if body := readText(t, r); r.StatusCode != 501 || !strings.Contains(body, reason) {
			t.Errorf("%s: %d %s", request, r.StatusCode, body)
		}
	}
}

// A path with too many segments gets a hint about %2F, because its likely cause is an unescaped
// slash in a name.
func TestSlashInName(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	for path, hinted := range map[string]bool{
		"/buckets/b/keys/a/b": true, "/types/default/buckets/b/keys/a/b": true, "/riak/b/a/b": true, "/buckets/a/b/props": true,
		"/buckets/b/keys/a%2Fb": false, "/nosuch": false, "/a/b/c/d": false, "/types": false,
	} {
		r := do(a, "GET", path, "")
		if body := readText(t, r); strings.Contains(body, "%2F") != hinted || hinted && r.StatusCode != 404 {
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
				cl := newFakeCluster(t)
				cl.list = slowLister(nil, 5*time.Second, 0, 35*time.Second, time.Millisecond, 12*time.Second, 15*time.Second)
				c := serve(t, cl.newAPI(t)).Dial()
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

// The JSON encoders of PHP and Python escape all non-ASCII characters, using up to six bytes per
// byte. A value of the maximum size still fits into a batch. A byte-order mark is accepted too.
//
//test:heavy
func TestBatchAcceptsEscapesAndByteOrderMark(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	for value, escaped := range map[string]string{
		strings.Repeat("я", 1<<19): strings.Repeat(`\u044f`, 1<<19),
		strings.Repeat("~", 1<<20): strings.Repeat(`\u007e`, 1<<20),
	} {
		wantBatch(t, sendBatch(t, a, batchPath, `{"op":"put","key":"k","value":"`+escaped+`"}`), "204 k")
		if got := string(c.puts[len(c.puts)-1].Value); got != value {
			t.Errorf("stored %d bytes: %.20q", len(got), got)
		}
	}
	wantBatch(t, sendBatch(t, a, batchPath, "\ufeff"+`{"op":"put","key":"a","value":"1"}`, `{"op":"get","key":"a"}`), "204 a", "200 a 1")
	wantBatch(t, sendBatch(t, a, batchPath, "\ufeff\r", `{"op":"get","key":"a"}`), "200 a 1")
}
