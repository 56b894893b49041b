package httpapi

import (
	"crypto/md5"
	"encoding/base64"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const keyPath = "/buckets/b/keys/k"

// put stores a text value and requires status 204. The write is blind unless headers contain a
// context.
func put(t *testing.T, a *API, path, value string, headers ...string) *http.Response {
	t.Helper()
	return wantResponse(t, do(a, "PUT", path, value, append(headers, "Content-Type", "text/plain")...), 204, "")
}

// readValues returns the sorted values of a key, using the multipart format for siblings.
func readValues(t *testing.T, a *API, path string) []string {
	t.Helper()
	r := do(a, "GET", path, "", "Accept", "multipart/mixed, */*;q=0.5")
	switch r.StatusCode {
	case 404:
		return nil
	case 200:
		return []string{readText(t, r)}
	}
	var all []string
	for _, p := range readParts(t, r) {
		all = append(all, p.body)
	}
	slices.Sort(all)
	return all
}

type part struct {
	header map[string][]string
	body   string
}

func readParts(t *testing.T, r *http.Response) []part {
	t.Helper()
	kind, p, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || kind != "multipart/mixed" || r.StatusCode != 300 {
		t.Fatalf("no multipart: %d %q %v", r.StatusCode, kind, err)
	}
	var parts []part
	for m := multipart.NewReader(r.Body, p["boundary"]); ; {
		q, err := m.NextRawPart()
		if err == io.EOF {
			return parts
		}
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(q)
		if err != nil {
			t.Fatal(err)
		}
		parts = append(parts, part{q.Header, string(b)})
	}
}

func readVTags(t *testing.T, a *API, path string) []string {
	t.Helper()
	lines := strings.Split(readText(t, want300(t, do(a, "GET", path, ""))), "\n")
	if lines[0] != "Siblings:" || lines[len(lines)-1] != "" {
		t.Fatalf("not a list of vtags: %q", lines)
	}
	return lines[1 : len(lines)-1]
}

func want300(t *testing.T, r *http.Response) *http.Response {
	t.Helper()
	if r.StatusCode != 300 {
		t.Fatalf("got %d %s", r.StatusCode, readText(t, r))
	}
	return r
}

func TestStoreAndRead(t *testing.T) {
	start := time.Now().Truncate(time.Second)
	a := newFakeCluster(t).newAPI(t)
	stored := put(t, a, keyPath, "hello")
	for name, v := range map[string]string{"Content-Type": "text/plain", "Vary": "Accept-Encoding", "ETag": "", "X-Riak-Vclock": "",
		"X-Cartwheel-Receipt": "replicas=2 primaries=2 fallbacks=0 durable=2 n=3 ring=17"} {
		if got := strings.Join(headerOf(stored, name), "|"); got != v {
			t.Errorf("PUT: %s: %q, want %q", name, got, v)
		}
	}
	got := wantResponse(t, do(a, "GET", keyPath, ""), 200, "hello")
	for name, pattern := range map[string]string{"Content-Type": "^text/plain$", "Content-Length": "^5$", "X-Riak-Vclock": "^[A-Za-z0-9_-]+$",
		"Etag": `^"[A-Za-z0-9_-]+"$`, "Link": `^</buckets/b>; rel="up"$`, "Vary": "^Accept-Encoding$",
		"X-Cartwheel-Receipt": "^replicas=2 primaries=2 fallbacks=0 durable=0 n=3 ring=17$"} {
		if v := strings.Join(headerOf(got, name), "|"); !regexp.MustCompile(pattern).MatchString(v) {
			t.Errorf("GET: %s: %q does not match %s", name, v, pattern)
		}
	}
	if d, err := http.ParseTime(got.Header.Get("Last-Modified")); err != nil || d.Before(start) {
		t.Errorf("Last-Modified: %v %v", d, err)
	}
	head := wantResponse(t, do(a, "HEAD", keyPath, ""), 200, "")
	for name := range got.Header {
		if !slices.Equal(head.Header[name], got.Header[name]) {
			t.Errorf("HEAD: %s: %q, GET: %q", name, head.Header[name], got.Header[name])
		}
	}
	wantResponse(t, do(a, "PUT", keyPath+"2", "", "Content-Type", "text/html; format=flowed; charset=utf-8"), 204, "")
	if kind := do(a, "GET", keyPath+"2", "").Header.Get("Content-Type"); kind != "text/html; charset=utf-8" {
		t.Errorf("type and charset are kept, got %q", kind)
	}
	typed := wantResponse(t, do(a, "GET", "/types/default"+keyPath, ""), 200, "hello")
	if typed.Header.Get("X-Riak-Vclock") != got.Header.Get("X-Riak-Vclock") {
		t.Error("the type default is not the untyped space")
	}
}

// headerOf looks up a header ignoring case, as clients do. Header.Get finds only canonical names.
func headerOf(r *http.Response, name string) []string {
	for n, v := range r.Header {
		if strings.EqualFold(n, name) {
			return v
		}
	}
	return nil
}

func TestUpdateChangesTagAndContext(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	put(t, a, keyPath, "one")
	one := do(a, "GET", keyPath, "")
	put(t, a, keyPath, "two", "X-Riak-Vclock", one.Header.Get("X-Riak-Vclock"))
	two := wantResponse(t, do(a, "GET", keyPath, ""), 200, "two")
	for _, name := range []string{"Etag", "X-Riak-Vclock"} {
		if headerOf(one, name)[0] == headerOf(two, name)[0] {
			t.Errorf("%s did not change", name)
		}
	}
}

func TestMissingAndEmpty(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	r := wantResponse(t, do(a, "GET", keyPath, ""), 404, "not found\n")
	if r.Header.Get("X-Riak-Vclock") != "" || r.Header.Get("X-Riak-Deleted") != "" {
		t.Error("a missing key has a context")
	}
	wantResponse(t, do(a, "HEAD", keyPath, ""), 404, "")
	wantResponse(t, do(a, "PUT", keyPath, "x"), 400, "Missing Content-Type request header")
	wantResponse(t, do(a, "GET", keyPath, ""), 404, "-")
	put(t, a, keyPath, "")
	r = wantResponse(t, do(a, "GET", keyPath, ""), 200, "")
	if r.Header.Get("Content-Length") != "0" {
		t.Error("an empty value has no length")
	}
}

func TestSiblings(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	one, two := "a\x00\r\n--a", "b\r\n"
	put(t, a, keyPath, one, "X-Riak-Meta-Who", "ann", "Link", `</buckets/x/keys/y>; riaktag="t"`, "X-Riak-Index-N_int", "1, 2", "Content-Encoding", "gzip")
	single := do(a, "GET", keyPath, "")
	put(t, a, keyPath, two)
	list := do(a, "GET", keyPath, "", "Accept", "*/*")
	found := readVTags(t, a, keyPath)
	r := do(a, "GET", keyPath, "", "Accept", "multipart/mixed")
	if etagOf(list) != etagOf(r) || list.Header.Get("X-Riak-Vclock") != r.Header.Get("X-Riak-Vclock") {
		t.Error("the forms have different tags or contexts")
	}
	if e := strings.Trim(etagOf(r), `"`); e == strings.Trim(etagOf(single), `"`) || slices.Contains(found, e) {
		t.Errorf("the tag of the set is a sibling's: %s", e)
	}
	parts := readParts(t, r)
	if len(parts) != 2 || parts[0].body != one || parts[1].body != two {
		t.Fatalf("parts %q", parts)
	}
	for i, p := range parts {
		if tag := p.header["Etag"]; !slices.Equal(tag, found[i:i+1]) {
			t.Errorf("part %d: Etag %q, want %q", i, tag, found[i])
		}
		if p.header["X-Riak-Vclock"] != nil || len(p.header["Last-Modified"]) != 1 || !slices.Equal(p.header["Content-Type"], []string{"text/plain"}) {
			t.Errorf("part %d: headers %q", i, p.header)
		}
	}
	h := parts[0].header
	if !slices.Equal(h["X-Riak-Index-N_int"], []string{"1", "2"}) || !slices.Equal(h["X-Riak-Meta-Who"], []string{"ann"}) ||
		!slices.Equal(h["Content-Encoding"], []string{"gzip"}) || !slices.Equal(h["Link"], []string{`</buckets/b>; rel="up", </buckets/x/keys/y>; riaktag="t"`}) {
		t.Errorf("metadata of the part: %q", h)
	}
	for i, tag := range found {
		r := wantResponse(t, do(a, "GET", keyPath+"?vtag="+tag, ""), 200, []string{one, two}[i])
		if etagOf(r) != `"`+tag+`"` || r.Header.Get("X-Riak-Vclock") != list.Header.Get("X-Riak-Vclock") {
			t.Errorf("vtag: headers %v", r.Header)
		}
	}
	wantResponse(t, do(a, "GET", keyPath+"?vtag=nope", ""), 404, "-")
	wantResponse(t, do(a, "GET", keyPath, "", "Accept", "application/json"), 406, "-")
	head := wantResponse(t, do(a, "HEAD", keyPath, "", "Accept", "multipart/mixed"), 300, "")
	if head.Header.Get("Content-Length") != r.Header.Get("Content-Length") {
		t.Error("HEAD says another length")
	}
	put(t, a, keyPath, "merged", "X-Riak-Vclock", r.Header.Get("X-Riak-Vclock"))
	wantResponse(t, do(a, "GET", keyPath, ""), 200, "merged")
	wantResponse(t, do(a, "GET", keyPath+"?vtag=nope", ""), 404, "-")
	wantResponse(t, do(a, "GET", keyPath+"?vtag=nope", "", "Accept", "image/png"), 406, "-")
}

func TestSameContextTwiceCreatesSiblings(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	put(t, a, keyPath, "a")
	context := do(a, "GET", keyPath, "").Header.Get("X-Riak-Vclock")
	put(t, a, keyPath, "b", "X-Riak-Vclock", context)
	put(t, a, keyPath, "c", "X-Riak-Vclock", context)
	if got := readValues(t, a, keyPath); !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("got %q", got)
	}
}

func TestLastWriteWinsBucket(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	wantResponse(t, do(a, "PUT", "/buckets/b/props", `{"props":{"allow_mult":false}}`, "Content-Type", "application/json"), 204, "")
	// Two replicas accepted concurrent writes. The object contains both values, and the later one
	// wins.
	later := vclock.TimeOf(time.Now().Add(time.Hour))
	c.storeDirectly(ring.Key{Bucket: "b", Key: "k"}, vclock.Write{Value: []byte("late"), Time: later})
	c.storeDirectly(ring.Key{Bucket: "b", Key: "k"}, vclock.Write{Value: []byte("early")})
	r := wantResponse(t, do(a, "GET", keyPath, ""), 200, "late")
	if got := r.Header.Get("X-Cartwheel-Receipt"); !strings.HasSuffix(got, " lossy=true") {
		t.Errorf("receipt %q", got)
	}
	if r.Header.Get("Content-Type") != "application/octet-stream" {
		t.Error("a value without a type has none")
	}
	put(t, a, keyPath, "next", "X-Riak-Vclock", r.Header.Get("X-Riak-Vclock"))
	if !c.puts[0].Lossy {
		t.Error("the coordinator did not get the last-write-wins option")
	}
	wantResponse(t, do(a, "GET", keyPath, ""), 200, "next")

	// A later tombstone wins, so the write succeeds but the key is deleted.
	c.put = func(quorum.PutRequest) (quorum.PutResult, error) {
		o := vclock.Record{}.Put(vclock.Write{Value: []byte("x")}, c.ids)
		return quorum.PutResult{Object: o.Put(vclock.Write{Deleted: true, Time: later}, c.ids).Object}, nil
	}
	r = wantResponse(t, do(a, "PUT", keyPath+"?returnbody=true", "x", "Content-Type", "text/plain"), 204, "")
	if r.Header.Get("X-Riak-Deleted") != "true" {
		t.Error("the response does not say that the key is deleted")
	}
}

func TestReturnBody(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	const path = keyPath + "?returnbody=true"
	written := wantResponse(t, do(a, "PUT", path, "v", "Content-Type", "text/plain", "X-Riak-Meta-A", "b"), 200, "v")
	if written.Header.Get("X-Riak-Vclock") == "" {
		t.Error("no context")
	}
	read := do(a, "GET", keyPath, "")
	for _, name := range []string{"X-Riak-Vclock", "ETag", "Last-Modified", "Link", "x-riak-meta-a"} {
		if !slices.Equal(headerOf(written, name), headerOf(read, name)) || headerOf(read, name) == nil {
			t.Errorf("%s: %q, GET: %q", name, headerOf(written, name), headerOf(read, name))
		}
	}
	wantResponse(t, do(a, "PUT", path, "", "Content-Type", "text/plain", "X-Riak-Vclock", read.Header.Get("X-Riak-Vclock")), 204, "")
	if n := len(readParts(t, do(a, "PUT", path, "w", "Content-Type", "text/plain", "Accept", "*/*"))); n != 2 {
		t.Errorf("%d parts", n)
	}
	r := want300(t, do(a, "PUT", path, "x", "Content-Type", "text/plain"))
	if r.Header.Get("Content-Type") != "text/plain" || strings.Count(readText(t, r), "\n") != 4 {
		t.Error("no list of three vtags")
	}
	wantResponse(t, do(a, "PUT", path, "y", "Content-Type", "text/plain", "X-Riak-Vclock", r.Header.Get("X-Riak-Vclock")), 200, "y")
}

func TestGeneratedKey(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	for _, prefix := range []string{"", "/types/default"} {
		r := wantResponse(t, do(a, "POST", prefix+"/buckets/a%2Fb+%C3%BC/keys/", "v", "Content-Type", "text/plain"), 201, "")
		location := r.Header.Get("Location")
		if !regexp.MustCompile("^" + prefix + "/buckets/a%2Fb%20%C3%BC/keys/[0-9A-Za-z]{26,}$").MatchString(location) {
			t.Errorf("Location %q", location)
		}
		wantResponse(t, do(a, "GET", location, ""), 200, "v")
	}
	r := wantResponse(t, do(a, "POST", "/buckets/b/keys?returnbody=true", "w", "Content-Type", "text/plain"), 201, "w")
	if r.Header.Get("X-Riak-Vclock") == "" || r.Header.Get("Location") == "" {
		t.Error("no context or no place")
	}
	wantResponse(t, do(a, "POST", "/buckets/b/keys", "w"), 400, "Missing Content-Type request header")
	wantResponse(t, do(a, "POST", keyPath, "w", "Content-Type", "text/plain"), 204, "")
	if keys := len(c.records); keys != 4 {
		t.Errorf("%d keys", keys)
	}
}

func TestDelete(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	wantResponse(t, do(a, "DELETE", keyPath, ""), 404, "not found\n")
	put(t, a, keyPath, "x")
	first := do(a, "GET", keyPath, "").Header.Get("X-Riak-Vclock")
	wantResponse(t, do(a, "DELETE", keyPath, ""), 204, "")
	r := wantResponse(t, do(a, "GET", keyPath, ""), 404, "not found\n")
	context := r.Header.Get("X-Riak-Vclock")
	if context == "" || context == first || r.Header.Get("X-Riak-Deleted") != "true" {
		t.Errorf("headers of a tombstone: %v", r.Header)
	}
	r = wantResponse(t, do(a, "DELETE", keyPath, ""), 404, "not found\n")
	if r.Header.Get("X-Riak-Vclock") != context {
		t.Error("the second DELETE does not carry the context")
	}
	put(t, a, keyPath, "new", "X-Riak-Vclock", context)
	wantResponse(t, do(a, "GET", keyPath, ""), 200, "new")
	wantResponse(t, do(a, "DELETE", keyPath, "", "X-Riak-Vclock", first), 204, "") // The context is stale, so the value survives.
	wantResponse(t, do(a, "GET", keyPath, ""), 200, "new")
	if d := c.deletes[len(c.deletes)-1]; !d.HasContext {
		t.Error("the context was not passed on")
	}
}

func TestMetadataIsKeptAndReplaced(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	put(t, a, keyPath, "x", "X-Riak-Meta-Color", "blue", "x-riak-meta-n", "1", "x-riak-meta-n", "2", "Content-Encoding", "gzip",
		"X-Riak-Index-F_bin", "a,b,  c", "Link", `</buckets/x/keys/y>; riaktag="t"`)
	r := wantResponse(t, do(a, "GET", keyPath, ""), 200, "x")
	for name, v := range map[string][]string{"x-riak-meta-color": {"blue"}, "x-riak-meta-n": {"1", "2"}, "x-riak-index-f_bin": {"a,b, c"},
		"Content-Encoding": {"gzip"}, "Link": {`</buckets/b>; rel="up", </buckets/x/keys/y>; riaktag="t"`}} {
		if !slices.Equal(r.Header[name], v) { // The names must have exactly this case.
			t.Errorf("%s: %q, want %q", name, r.Header[name], v)
		}
	}
	wantResponse(t, do(a, "GET", keyPath, "", "Accept-Encoding", "br"), 406, "-")
	put(t, a, keyPath, "y", "X-Riak-Vclock", r.Header.Get("X-Riak-Vclock"))
	r = wantResponse(t, do(a, "GET", keyPath, ""), 200, "y")
	for _, name := range []string{"x-riak-meta-color", "x-riak-index-f_bin", "Content-Encoding"} {
		if headerOf(r, name) != nil {
			t.Errorf("%s is still there", name)
		}
	}
}

func TestConditionalRequests(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	put(t, a, keyPath, "x", "If-None-Match", "*")
	wantResponse(t, do(a, "PUT", keyPath, "y", "Content-Type", "text/plain", "If-None-Match", "*"), 412, "-")
	read := do(a, "GET", keyPath, "")
	etag, context := etagOf(read), read.Header.Get("X-Riak-Vclock")
	r := wantResponse(t, do(a, "GET", keyPath, "", "If-None-Match", etag), 304, "")
	if etagOf(r) != etag || r.Header.Get("Content-Type") != "" || r.Header.Get("X-Riak-Vclock") != "" {
		t.Errorf("304: %v", r.Header)
	}
	wantResponse(t, do(a, "GET", keyPath, "", "If-Match", `"other"`), 412, "-")
	put(t, a, keyPath, "y", "If-Match", etag, "X-Riak-If-Not-Modified", context, "X-Riak-Vclock", context)
	wantResponse(t, do(a, "PUT", keyPath, "z", "Content-Type", "text/plain", "X-Riak-If-Not-Modified", context), 409, "-")
	wantResponse(t, do(a, "DELETE", keyPath, "", "If-Match", etag), 412, "-")
	wantResponse(t, do(a, "DELETE", keyPath, "", "If-Match", ""), 412, "-")
	wantResponse(t, do(a, "PUT", keyPath, "z", "Content-Type", "text/plain", "X-Riak-If-Not-Modified", ""), 409, "-")
	wantResponse(t, do(a, "DELETE", keyPath+"2", "", "If-Unmodified-Since", "Fri, 17 May 2024 12:00:00 GMT"), 404, "not found\n")
	wantResponse(t, do(a, "GET", keyPath, ""), 200, "y")
	if len(c.puts) != 2 {
		t.Errorf("%d writes", len(c.puts))
	}
}

// The precheck of a conditional write and the write itself share one timeout.
func TestPrecheckSharesTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFakeCluster(t)
		a := c.newAPI(t)
		c.get = func(quorum.GetRequest) (quorum.GetResult, error) {
			time.Sleep(3 * time.Second)
			return quorum.GetResult{}, nil
		}
		put(t, a, keyPath+"?timeout=5000", "x", "If-None-Match", "*")
		wantResponse(t, do(a, "PUT", keyPath+"?timeout=3000", "x", "Content-Type", "a/b", "If-None-Match", "*"), 503, "-")
		if got := c.puts[0].Timeout; got != 2*time.Second || len(c.records) != 1 {
			t.Errorf("the write has %v", got)
		}
	})
}

// If a request has several problems, a fixed order decides which error is reported.
func TestOrderOfChecks(t *testing.T) {
	for _, test := range []struct {
		method, path string
		headers      []string
		status       int
		begins       string
	}{
		{"PATCH", keyPath + "?r=x", nil, 501, "the HTTP method PATCH is not supported"},
		{"PATCH", "/types/nope" + keyPath, nil, 501, "the HTTP method PATCH is not supported"},
		{"OPTIONS", keyPath + "?r=x", nil, 405, "the method OPTIONS is not allowed for this resource"},
		{"OPTIONS", keyPath, []string{"Access-Control-Request-Method", "PUT"}, 405,
			"the method OPTIONS is not allowed for this resource\nTo allow requests from a web page"},
		{"OPTIONS", "/types/nope" + keyPath, nil, 404, "Unknown bucket type: nope"},
		{"PUT", keyPath + "?r=x", nil, 400, "Missing Content-Type"},
		{"PUT", keyPath + "?r=x&timeout=y", []string{"Content-Type", "foo"}, 400, `Bad timeout value "y"`},
		{"PUT", "/types/nope" + keyPath + "?w=x", []string{"Content-Type", "foo"}, 400, "w query parameter"},
		{"PUT", "/types/nope" + keyPath, []string{"Content-Type", "foo", "Link", "x"}, 400, "Invalid Link"},
		{"PUT", "/types/nope" + keyPath, []string{"Content-Type", "foo"}, 404, "Unknown bucket type: nope"},
		{"PUT", keyPath, []string{"Content-Type", "foo", "X-Riak-Vclock", "x"}, 400, "X-Riak-Vclock"},
		{"PUT", keyPath, []string{"Content-Type", "foo", "If-Match", "*"}, 415, `"foo" is not a valid media type`},
		{"PUT", keyPath, []string{"Content-Type", "a/b", "If-Match", "*", "Content-MD5", "x"}, 412, "precondition failed"},
		{"PUT", keyPath, []string{"Content-Type", "a/b", "Content-MD5", "x"}, 400, "Content-MD5"},
		{"GET", "/types/nope" + keyPath + "?vtag=x&pr=y", nil, 400, "pr query parameter"},
		{"GET", "/types/nope" + keyPath, []string{"Accept", "a/b"}, 404, "Unknown bucket type: nope"},
		{"GET", keyPath, []string{"Accept", "a/b", "If-Match", "*"}, 404, "not found"},
		{"GET", keyPath + "?r=4", nil, 400, "Specified w/dw/pw/node_confirms values invalid for bucket n value of 3"},
		{"DELETE", "/types/nope" + keyPath + "?rw=x", nil, 400, "rw query parameter"},
		{"DELETE", "/types/nope" + keyPath, []string{"X-Riak-Vclock", "x"}, 404, "Unknown bucket type: nope"},
		{"GET", "/types/nope/buckets/b/keys?keys=true", nil, 404, `{"error":"Unknown bucket type: nope"}`},
		{"GET", "/buckets/" + strings.Repeat("b", 2000) + "/keys/" + strings.Repeat("k", 2090) + "?r=x", nil, 414, "the bucket type, bucket and key"},
		{"GET", "/buckets/" + strings.Repeat("b", 2000) + "/keys/" + strings.Repeat("k", 2089), nil, 404, "not found"},
	} {
		c := newFakeCluster(t)
		r := do(c.newAPI(t), test.method, test.path, "body", test.headers...)
		if got := readText(t, r); r.StatusCode != test.status || !strings.HasPrefix(got, test.begins) {
			t.Errorf("%s %.60s %q: got %d %q, want %d %q", test.method, test.path, test.headers, r.StatusCode, got, test.status, test.begins)
		}
		if len(c.records) > 0 {
			t.Errorf("%s %s: something was stored", test.method, test.path)
		}
	}
}

func TestContentMD5(t *testing.T) {
	a := newFakeCluster(t).newAPI(t)
	sum := md5.Sum([]byte("x"))
	put(t, a, keyPath, "x", "Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	wantResponse(t, do(a, "PUT", keyPath, "y", "Content-Type", "a/b", "Content-MD5", base64.StdEncoding.EncodeToString(sum[:])), 400, "Content-MD5 does not match the body\n")
}

func TestNoRing(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	c.ring = nil
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		r := wantResponse(t, do(a, method, keyPath, "", "Content-Type", "a/b"), 503, "this node is not ready: it has not joined a cluster yet; wait until /readyz returns 200\n")
		if r.Header.Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
	}
}

func etagOf(r *http.Response) string { return strings.Join(headerOf(r, "ETag"), "|") }
