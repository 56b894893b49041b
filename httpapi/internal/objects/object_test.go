package objects_test

import (
	"crypto/md5"
	"encoding/base64"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// readValues returns the sorted values of a key, using the multipart format for siblings.
func readValues(t *testing.T, a *API, path string) []string {
	t.Helper()
	r := Do(a, "GET", path, "", "Accept", "multipart/mixed, */*;q=0.5")
	switch r.StatusCode {
	case 404:
		return nil
	case 200:
		return []string{ReadText(t, r)}
	}
	var all []string
	for _, p := range ReadParts(t, r) {
		all = append(all, p.Body)
	}
	slices.Sort(all)
	return all
}

func TestStoreAndRead(t *testing.T) {
	start := time.Now().Truncate(time.Second)
	a := NewCluster(t).NewAPI(t)
	stored := Put(t, a, KeyPath, "hello")
	for name, v := range map[string]string{"Content-Type": "text/plain", "Vary": "Accept-Encoding", "ETag": "", "X-Riak-Vclock": "",
		"X-Cartwheel-Receipt": "replicas=2 primaries=2 fallbacks=0 durable=2 n=3 ring=17"} {
		if got := strings.Join(HeaderOf(stored, name), "|"); got != v {
			t.Errorf("PUT: %s: %q, want %q", name, got, v)
		}
	}
	got := WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "hello")
	for name, pattern := range map[string]string{"Content-Type": "^text/plain$", "Content-Length": "^5$", "X-Riak-Vclock": "^[A-Za-z0-9_-]+$",
		"Etag": `^"[A-Za-z0-9_-]+"$`, "Link": `^</buckets/b>; rel="up"$`, "Vary": "^Accept-Encoding$",
		"X-Cartwheel-Receipt": "^replicas=2 primaries=2 fallbacks=0 durable=0 n=3 ring=17$"} {
		if v := strings.Join(HeaderOf(got, name), "|"); !regexp.MustCompile(pattern).MatchString(v) {
			t.Errorf("GET: %s: %q does not match %s", name, v, pattern)
		}
	}
	if d, err := http.ParseTime(got.Header.Get("Last-Modified")); err != nil || d.Before(start) {
		t.Errorf("Last-Modified: %v %v", d, err)
	}
	head := WantResponse(t, Do(a, "HEAD", KeyPath, ""), 200, "")
	for name := range got.Header {
		if !slices.Equal(head.Header[name], got.Header[name]) {
			t.Errorf("HEAD: %s: %q, GET: %q", name, head.Header[name], got.Header[name])
		}
	}
	WantResponse(t, Do(a, "PUT", KeyPath+"2", "", "Content-Type", "text/html; format=flowed; charset=utf-8"), 204, "")
	if kind := Do(a, "GET", KeyPath+"2", "").Header.Get("Content-Type"); kind != "text/html; charset=utf-8" {
		t.Errorf("type and charset are kept, got %q", kind)
	}
	typed := WantResponse(t, Do(a, "GET", "/types/default"+KeyPath, ""), 200, "hello")
	if typed.Header.Get("X-Riak-Vclock") != got.Header.Get("X-Riak-Vclock") {
		t.Error("the type default is not the untyped space")
	}
}

func TestUpdateChangesTagAndContext(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	Put(t, a, KeyPath, "one")
	one := Do(a, "GET", KeyPath, "")
	Put(t, a, KeyPath, "two", "X-Riak-Vclock", one.Header.Get("X-Riak-Vclock"))
	two := WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "two")
	for _, name := range []string{"Etag", "X-Riak-Vclock"} {
		if HeaderOf(one, name)[0] == HeaderOf(two, name)[0] {
			t.Errorf("%s did not change", name)
		}
	}
}

func TestMissingAndEmpty(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	r := WantResponse(t, Do(a, "GET", KeyPath, ""), 404, "not found\n")
	if r.Header.Get("X-Riak-Vclock") != "" || r.Header.Get("X-Riak-Deleted") != "" {
		t.Error("a missing key has a context")
	}
	WantResponse(t, Do(a, "HEAD", KeyPath, ""), 404, "")
	WantResponse(t, Do(a, "PUT", KeyPath, "x"), 400, "Missing Content-Type request header")
	WantResponse(t, Do(a, "GET", KeyPath, ""), 404, "-")
	Put(t, a, KeyPath, "")
	r = WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "")
	if r.Header.Get("Content-Length") != "0" {
		t.Error("an empty value has no length")
	}
}

func TestSiblings(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	one, two := "a\x00\r\n--a", "b\r\n"
	Put(t, a, KeyPath, one, "X-Riak-Meta-Who", "ann", "Link", `</buckets/x/keys/y>; riaktag="t"`, "X-Riak-Index-N_int", "1, 2", "Content-Encoding", "gzip")
	single := Do(a, "GET", KeyPath, "")
	Put(t, a, KeyPath, two)
	list := Do(a, "GET", KeyPath, "", "Accept", "*/*")
	found := ReadVTags(t, a, KeyPath)
	r := Do(a, "GET", KeyPath, "", "Accept", "multipart/mixed")
	if ETagOf(list) != ETagOf(r) || list.Header.Get("X-Riak-Vclock") != r.Header.Get("X-Riak-Vclock") {
		t.Error("the forms have different tags or contexts")
	}
	if e := strings.Trim(ETagOf(r), `"`); e == strings.Trim(ETagOf(single), `"`) || slices.Contains(found, e) {
		t.Errorf("the tag of the set is a sibling's: %s", e)
	}
	parts := ReadParts(t, r)
	if len(parts) != 2 || parts[0].Body != one || parts[1].Body != two {
		t.Fatalf("parts %q", parts)
	}
	for i, p := range parts {
		if tag := p.Header["Etag"]; !slices.Equal(tag, found[i:i+1]) {
			t.Errorf("part %d: Etag %q, want %q", i, tag, found[i])
		}
		if p.Header["X-Riak-Vclock"] != nil || len(p.Header["Last-Modified"]) != 1 || !slices.Equal(p.Header["Content-Type"], []string{"text/plain"}) {
			t.Errorf("part %d: headers %q", i, p.Header)
		}
	}
	h := parts[0].Header
	if !slices.Equal(h["X-Riak-Index-N_int"], []string{"1", "2"}) || !slices.Equal(h["X-Riak-Meta-Who"], []string{"ann"}) ||
		!slices.Equal(h["Content-Encoding"], []string{"gzip"}) || !slices.Equal(h["Link"], []string{`</buckets/b>; rel="up", </buckets/x/keys/y>; riaktag="t"`}) {
		t.Errorf("metadata of the part: %q", h)
	}
	for i, tag := range found {
		r := WantResponse(t, Do(a, "GET", KeyPath+"?vtag="+tag, ""), 200, []string{one, two}[i])
		if ETagOf(r) != `"`+tag+`"` || r.Header.Get("X-Riak-Vclock") != list.Header.Get("X-Riak-Vclock") {
			t.Errorf("vtag: headers %v", r.Header)
		}
	}
	WantResponse(t, Do(a, "GET", KeyPath+"?vtag=nope", ""), 404, "-")
	WantResponse(t, Do(a, "GET", KeyPath, "", "Accept", "application/json"), 406, "-")
	head := WantResponse(t, Do(a, "HEAD", KeyPath, "", "Accept", "multipart/mixed"), 300, "")
	if head.Header.Get("Content-Length") != r.Header.Get("Content-Length") {
		t.Error("HEAD says another length")
	}
	Put(t, a, KeyPath, "merged", "X-Riak-Vclock", r.Header.Get("X-Riak-Vclock"))
	WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "merged")
	WantResponse(t, Do(a, "GET", KeyPath+"?vtag=nope", ""), 404, "-")
	WantResponse(t, Do(a, "GET", KeyPath+"?vtag=nope", "", "Accept", "image/png"), 406, "-")
}

func TestSameContextTwiceCreatesSiblings(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	Put(t, a, KeyPath, "a")
	context := Do(a, "GET", KeyPath, "").Header.Get("X-Riak-Vclock")
	Put(t, a, KeyPath, "b", "X-Riak-Vclock", context)
	Put(t, a, KeyPath, "c", "X-Riak-Vclock", context)
	if got := readValues(t, a, KeyPath); !slices.Equal(got, []string{"b", "c"}) {
		t.Errorf("got %q", got)
	}
}

func TestLastWriteWinsBucket(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	WantResponse(t, Do(a, "PUT", "/buckets/b/props", `{"props":{"allow_mult":false}}`, "Content-Type", "application/json"), 204, "")
	// Two replicas accepted concurrent writes. The object contains both values, and the later one
	// wins.
	later := vclock.TimeOf(time.Now().Add(time.Hour))
	c.StoreDirectly(ring.Key{Bucket: "b", Key: "k"}, vclock.Write{Value: []byte("late"), Time: later})
	c.StoreDirectly(ring.Key{Bucket: "b", Key: "k"}, vclock.Write{Value: []byte("early")})
	r := WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "late")
	if got := r.Header.Get("X-Cartwheel-Receipt"); !strings.HasSuffix(got, " lossy=true") {
		t.Errorf("receipt %q", got)
	}
	if r.Header.Get("Content-Type") != "application/octet-stream" {
		t.Error("a value without a type has none")
	}
	Put(t, a, KeyPath, "next", "X-Riak-Vclock", r.Header.Get("X-Riak-Vclock"))
	if !c.Puts[0].Lossy {
		t.Error("the coordinator did not get the last-write-wins option")
	}
	WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "next")

	// A later tombstone wins, so the write succeeds but the key is deleted.
	c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) {
		o := vclock.Record{}.Put(vclock.Write{Value: []byte("x")}, c.Actors)
		return quorum.PutResult{Object: o.Put(vclock.Write{Deleted: true, Time: later}, c.Actors).Object}, nil
	}
	r = WantResponse(t, Do(a, "PUT", KeyPath+"?returnbody=true", "x", "Content-Type", "text/plain"), 204, "")
	if r.Header.Get("X-Riak-Deleted") != "true" {
		t.Error("the response does not say that the key is deleted")
	}
}

func TestReturnBody(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const path = KeyPath + "?returnbody=true"
	written := WantResponse(t, Do(a, "PUT", path, "v", "Content-Type", "text/plain", "X-Riak-Meta-A", "b"), 200, "v")
	if written.Header.Get("X-Riak-Vclock") == "" {
		t.Error("no context")
	}
	read := Do(a, "GET", KeyPath, "")
	for _, name := range []string{"X-Riak-Vclock", "ETag", "Last-Modified", "Link", "x-riak-meta-a"} {
		if !slices.Equal(HeaderOf(written, name), HeaderOf(read, name)) || HeaderOf(read, name) == nil {
			t.Errorf("%s: %q, GET: %q", name, HeaderOf(written, name), HeaderOf(read, name))
		}
	}
	WantResponse(t, Do(a, "PUT", path, "", "Content-Type", "text/plain", "X-Riak-Vclock", read.Header.Get("X-Riak-Vclock")), 204, "")
	if n := len(ReadParts(t, Do(a, "PUT", path, "w", "Content-Type", "text/plain", "Accept", "*/*"))); n != 2 {
		t.Errorf("%d parts", n)
	}
	r := Want300(t, Do(a, "PUT", path, "x", "Content-Type", "text/plain"))
	if r.Header.Get("Content-Type") != "text/plain" || strings.Count(ReadText(t, r), "\n") != 4 {
		t.Error("no list of three vtags")
	}
	WantResponse(t, Do(a, "PUT", path, "y", "Content-Type", "text/plain", "X-Riak-Vclock", r.Header.Get("X-Riak-Vclock")), 200, "y")
}

func TestGeneratedKey(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	for _, prefix := range []string{"", "/types/default"} {
		r := WantResponse(t, Do(a, "POST", prefix+"/buckets/a%2Fb+%C3%BC/keys/", "v", "Content-Type", "text/plain"), 201, "")
		location := r.Header.Get("Location")
		if !regexp.MustCompile("^" + prefix + "/buckets/a%2Fb%20%C3%BC/keys/[0-9A-Za-z]{26,}$").MatchString(location) {
			t.Errorf("Location %q", location)
		}
		WantResponse(t, Do(a, "GET", location, ""), 200, "v")
	}
	r := WantResponse(t, Do(a, "POST", "/buckets/b/keys?returnbody=true", "w", "Content-Type", "text/plain"), 201, "w")
	if r.Header.Get("X-Riak-Vclock") == "" || r.Header.Get("Location") == "" {
		t.Error("no context or no place")
	}
	WantResponse(t, Do(a, "POST", "/buckets/b/keys", "w"), 400, "Missing Content-Type request header")
	WantResponse(t, Do(a, "POST", KeyPath, "w", "Content-Type", "text/plain"), 204, "")
	if keys := len(c.Records); keys != 4 {
		t.Errorf("%d keys", keys)
	}
}

func TestDelete(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	WantResponse(t, Do(a, "DELETE", KeyPath, ""), 404, "not found\n")
	Put(t, a, KeyPath, "x")
	first := Do(a, "GET", KeyPath, "").Header.Get("X-Riak-Vclock")
	WantResponse(t, Do(a, "DELETE", KeyPath, ""), 204, "")
	r := WantResponse(t, Do(a, "GET", KeyPath, ""), 404, "not found\n")
	context := r.Header.Get("X-Riak-Vclock")
	if context == "" || context == first || r.Header.Get("X-Riak-Deleted") != "true" {
		t.Errorf("headers of a tombstone: %v", r.Header)
	}
	r = WantResponse(t, Do(a, "DELETE", KeyPath, ""), 404, "not found\n")
	if r.Header.Get("X-Riak-Vclock") != context {
		t.Error("the second DELETE does not carry the context")
	}
	Put(t, a, KeyPath, "new", "X-Riak-Vclock", context)
	WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "new")
	WantResponse(t, Do(a, "DELETE", KeyPath, "", "X-Riak-Vclock", first), 204, "") // The context is stale, so the value survives.
	WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "new")
	if d := c.Deletes[len(c.Deletes)-1]; !d.HasContext {
		t.Error("the context was not passed on")
	}
}

func TestMetadataIsKeptAndReplaced(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	Put(t, a, KeyPath, "x", "X-Riak-Meta-Color", "blue", "x-riak-meta-n", "1", "x-riak-meta-n", "2", "Content-Encoding", "gzip",
		"X-Riak-Index-F_bin", "a,b,  c", "Link", `</buckets/x/keys/y>; riaktag="t"`)
	r := WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "x")
	for name, v := range map[string][]string{"x-riak-meta-color": {"blue"}, "x-riak-meta-n": {"1", "2"}, "x-riak-index-f_bin": {"a,b, c"},
		"Content-Encoding": {"gzip"}, "Link": {`</buckets/b>; rel="up", </buckets/x/keys/y>; riaktag="t"`}} {
		if !slices.Equal(r.Header[name], v) { // The names must have exactly this case.
			t.Errorf("%s: %q, want %q", name, r.Header[name], v)
		}
	}
	WantResponse(t, Do(a, "GET", KeyPath, "", "Accept-Encoding", "br"), 406, "-")
	Put(t, a, KeyPath, "y", "X-Riak-Vclock", r.Header.Get("X-Riak-Vclock"))
	r = WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "y")
	for _, name := range []string{"x-riak-meta-color", "x-riak-index-f_bin", "Content-Encoding"} {
		if HeaderOf(r, name) != nil {
			t.Errorf("%s is still there", name)
		}
	}
}

func TestConditionalRequests(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, KeyPath, "x", "If-None-Match", "*")
	WantResponse(t, Do(a, "PUT", KeyPath, "y", "Content-Type", "text/plain", "If-None-Match", "*"), 412, "-")
	read := Do(a, "GET", KeyPath, "")
	etag, context := ETagOf(read), read.Header.Get("X-Riak-Vclock")
	r := WantResponse(t, Do(a, "GET", KeyPath, "", "If-None-Match", etag), 304, "")
	if ETagOf(r) != etag || r.Header.Get("Content-Type") != "" || r.Header.Get("X-Riak-Vclock") != context {
		t.Errorf("304: %v", r.Header)
	}
	WantResponse(t, Do(a, "GET", KeyPath, "", "If-Match", `"other"`), 412, "-")
	Put(t, a, KeyPath, "y", "If-Match", etag, "X-Riak-If-Not-Modified", context, "X-Riak-Vclock", context)
	WantResponse(t, Do(a, "PUT", KeyPath, "z", "Content-Type", "text/plain", "X-Riak-If-Not-Modified", context), 409, "-")
	WantResponse(t, Do(a, "DELETE", KeyPath, "", "If-Match", etag), 412, "-")
	WantResponse(t, Do(a, "DELETE", KeyPath, "", "If-Match", ""), 412, "-")
	WantResponse(t, Do(a, "PUT", KeyPath, "z", "Content-Type", "text/plain", "X-Riak-If-Not-Modified", ""), 409, "-")
	WantResponse(t, Do(a, "DELETE", KeyPath+"2", "", "If-Unmodified-Since", "Fri, 17 May 2024 12:00:00 GMT"), 404, "not found\n")
	WantResponse(t, Do(a, "GET", KeyPath, ""), 200, "y")
	if len(c.Puts) != 2 {
		t.Errorf("%d writes", len(c.Puts))
	}
}

// If a request has several problems, a fixed order decides which error is reported.
func TestOrderOfChecks(t *testing.T) {
	for _, test := range []struct {
		method, path string
		headers      []string
		status       int
		begins       string
	}{
		{"PATCH", KeyPath + "?r=x", nil, 501, "the HTTP method PATCH is not supported"},
		{"PATCH", "/types/nope" + KeyPath, nil, 501, "the HTTP method PATCH is not supported"},
		{"OPTIONS", KeyPath + "?r=x", nil, 405, "the method OPTIONS is not allowed for this resource"},
		{"OPTIONS", KeyPath, []string{"Access-Control-Request-Method", "PUT"}, 405,
			"the method OPTIONS is not allowed for this resource\nTo allow requests from a web page"},
		{"OPTIONS", "/types/nope" + KeyPath, nil, 404, "Unknown bucket type: nope"},
		{"PUT", KeyPath + "?r=x", nil, 400, "Missing Content-Type"},
		{"PUT", KeyPath + "?r=x&timeout=y", []string{"Content-Type", "foo"}, 400, `Bad timeout value "y"`},
		{"PUT", "/types/nope" + KeyPath + "?w=x", []string{"Content-Type", "foo"}, 400, "w query parameter"},
		{"PUT", "/types/nope" + KeyPath, []string{"Content-Type", "foo", "Link", "x"}, 400, "Invalid Link"},
		{"PUT", "/types/nope" + KeyPath, []string{"Content-Type", "foo"}, 404, "Unknown bucket type: nope"},
		{"PUT", KeyPath, []string{"Content-Type", "foo", "X-Riak-Vclock", "x"}, 400, "X-Riak-Vclock"},
		{"PUT", KeyPath, []string{"Content-Type", "foo", "If-Match", "*"}, 415, `"foo" is not a valid media type`},
		{"PUT", KeyPath, []string{"Content-Type", "a/b", "If-Match", "*", "Content-MD5", "x"}, 412, "precondition failed"},
		{"PUT", KeyPath, []string{"Content-Type", "a/b", "Content-MD5", "x"}, 400, "Content-MD5"},
		{"GET", "/types/nope" + KeyPath + "?vtag=x&pr=y", nil, 400, "pr query parameter"},
		{"GET", "/types/nope" + KeyPath, []string{"Accept", "a/b"}, 404, "Unknown bucket type: nope"},
		{"GET", KeyPath, []string{"Accept", "a/b", "If-Match", "*"}, 404, "not found"},
		{"GET", KeyPath + "?r=4", nil, 400, "Specified w/dw/pw/node_confirms values invalid for bucket n value of 3"},
		{"DELETE", "/types/nope" + KeyPath + "?rw=x", nil, 400, "rw query parameter"},
		{"DELETE", "/types/nope" + KeyPath, []string{"X-Riak-Vclock", "x"}, 404, "Unknown bucket type: nope"},
		{"GET", "/types/nope/buckets/b/keys?keys=true", nil, 404, `{"error":"Unknown bucket type: nope"}`},
		{"GET", "/buckets/" + strings.Repeat("b", 2000) + "/keys/" + strings.Repeat("k", 2090) + "?r=x", nil, 414, "the bucket type, bucket and key"},
		{"GET", "/buckets/" + strings.Repeat("b", 2000) + "/keys/" + strings.Repeat("k", 2089), nil, 404, "not found"},
	} {
		c := NewCluster(t)
		r := Do(c.NewAPI(t), test.method, test.path, "body", test.headers...)
		if got := ReadText(t, r); r.StatusCode != test.status || !strings.HasPrefix(got, test.begins) {
			t.Errorf("%s %.60s %q: got %d %q, want %d %q", test.method, test.path, test.headers, r.StatusCode, got, test.status, test.begins)
		}
		if len(c.Records) > 0 {
			t.Errorf("%s %s: something was stored", test.method, test.path)
		}
	}
}

func TestContentMD5(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	sum := md5.Sum([]byte("x"))
	Put(t, a, KeyPath, "x", "Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
	WantResponse(t, Do(a, "PUT", KeyPath, "y", "Content-Type", "a/b", "Content-MD5", base64.StdEncoding.EncodeToString(sum[:])), 400, "Content-MD5 does not match the body\n")
}

func TestNoRing(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	c.CurrentRing = nil
	for _, method := range []string{"GET", "PUT", "DELETE"} {
		r := WantResponse(t, Do(a, method, KeyPath, "", "Content-Type", "a/b"), 503, "this node is not ready: it has not joined a cluster yet; wait until /readyz returns 200\n")
		if r.Header.Get("Retry-After") == "" {
			t.Error("no Retry-After")
		}
	}
}
