package objects_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// setProps changes the properties of bucket b.
func setProps(t *testing.T, a http.Handler, json string) {
	t.Helper()
	WantResponse(t, Do(a, "PUT", "/buckets/b/props", `{"props":`+json+`}`, "Content-Type", "application/json"), 204, "")
}

// writeAll stores the JSON values as siblings under key k of bucket b.
func writeAll(t *testing.T, a http.Handler, values ...string) {
	t.Helper()
	for _, v := range values {
		WantResponse(t, Do(a, "PUT", "/buckets/b/keys/k", v, "Content-Type", "application/json"), 204, "")
	}
}

func TestResolvedRead(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	writeAll(t, a, `["milk"]`, `["bread","milk"]`)
	const path = "/buckets/b/keys/k"
	siblings := WantResponse(t, Do(a, "GET", path, ""), 300, "-") // the default
	setProps(t, a, `{"resolve":"union"}`)

	r := WantResponse(t, Do(a, "GET", path, ""), 200, `["bread","milk"]`)
	for name, value := range map[string]string{
		"X-Riak-Vclock": siblings.Header.Get("X-Riak-Vclock"), "Content-Type": "application/json",
		"Last-Modified": siblings.Header.Get("Last-Modified"),
	} {
		if got := r.Header.Get(name); got != value {
			t.Errorf("%s: %q, want %q", name, got, value)
		}
	}
	receipt, tag := r.Header.Get("X-Cartwheel-Receipt"), ETagOf(r)
	if !strings.HasSuffix(receipt, " resolved=union") {
		t.Errorf("receipt: %s", receipt)
	}
	if tag == ETagOf(siblings) || !strings.HasPrefix(tag, `"union.`) {
		t.Errorf("ETag %s, of the siblings %s", tag, ETagOf(siblings))
	}
	if head := WantResponse(t, Do(a, "HEAD", path, ""), 200, ""); ETagOf(head) != tag {
		t.Errorf("HEAD has the tag %s, GET %s", ETagOf(head), tag)
	}
	WantResponse(t, Do(a, "GET", path, "", "If-None-Match", tag), 304, "")
	WantResponse(t, Do(a, "GET", path, "", "If-None-Match", ETagOf(siblings)), 200, "-")
	WantResponse(t, Do(a, "GET", path, "", "Accept", "text/html"), 406, "-")

	// The stored siblings can still be read.
	all := WantResponse(t, Do(a, "GET", path+"?resolve=siblings", ""), 300, "-")
	if got := all.Header.Get("X-Cartwheel-Receipt"); strings.Contains(got, "resolved") {
		t.Errorf("receipt of siblings: %s", got)
	}
	lines := strings.Split(ReadText(t, Do(a, "GET", path+"?resolve=siblings", "")), "\n")
	one := WantResponse(t, Do(a, "GET", path+"?vtag="+lines[1], ""), 200, "-")
	if ETagOf(one) != `"`+lines[1]+`"` || strings.Contains(one.Header.Get("X-Cartwheel-Receipt"), "resolved") {
		t.Errorf("a sibling by its vtag: %v", one.Header)
	}
	WantResponse(t, Do(a, "GET", path+"?resolve=lww", ""), 200, `["bread","milk"]`)

	// A new sibling changes the ETag, although the merged value stays the same.
	writeAll(t, a, `["milk"]`)
	if r := WantResponse(t, Do(a, "GET", path, ""), 200, `["bread","milk"]`); ETagOf(r) == tag {
		t.Error("a new sibling did not change the tag")
	}
}

// A write with the context of a merged read replaces all siblings.
func TestResolvedIsWrittenBack(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	setProps(t, a, `{"resolve":"json_merge"}`)
	writeAll(t, a, `{"theme":"dark"}`, `{"name":"Anna"}`)
	r := WantResponse(t, Do(a, "GET", "/buckets/b/keys/k", ""), 200, `{"name":"Anna","theme":"dark"}`)
	writeAllWith(t, a, r, `{"name":"Anna","theme":"light"}`)
	r = WantResponse(t, Do(a, "GET", "/buckets/b/keys/k", ""), 200, `{"name":"Anna","theme":"light"}`)
	if got := r.Header.Get("X-Cartwheel-Receipt"); strings.Contains(got, "resolved") {
		t.Errorf("one value was resolved: %s", got)
	}
	if n := len(c.Records[(ring.Key{Type: "default", Bucket: "b", Key: "k"}).Name()].Object.Siblings); n != 1 {
		t.Errorf("%d siblings are stored", n)
	}
}

func writeAllWith(t *testing.T, a http.Handler, read *http.Response, value string) {
	t.Helper()
	WantResponse(t, Do(a, "PUT", "/buckets/b/keys/k", value, "Content-Type", "application/json",
		"X-Riak-Vclock", read.Header.Get("X-Riak-Vclock")), 204, "")
}

// The ETag of a read in any resolve mode satisfies If-Match, until another write changes the
// siblings.
func TestResolvedConditions(t *testing.T) {
	const path = "/buckets/b/keys/k"
	for _, read := range []string{"", "?resolve=siblings", "?resolve=lww", "?resolve=max"} {
		for _, write := range []string{"", "?resolve=siblings", "?resolve=lww"} {
			a := NewCluster(t).NewAPI(t)
			setProps(t, a, `{"resolve":"max"}`)
			writeAll(t, a, "7", "5")
			put := func(name, tag string, status int) {
				t.Helper()
				WantResponse(t, Do(a, "PUT", path+write, "1", "Content-Type", "application/json", name, tag), status, "-")
			}
			before := ETagOf(Do(a, "GET", path+read, ""))
			put("If-None-Match", before, 412)
			writeAll(t, a, "6")
			put("If-Match", before, 412)
			put("If-Match", strings.Replace(before, ".", ".0", 1), 412)
			put("If-Match", ETagOf(Do(a, "GET", path+read, "")), 204)
			WantResponse(t, Do(a, "GET", path+"?resolve=siblings", ""), 200, "1")
			put("If-Match", before, 412)
		}
	}
}

func TestResolvedReturnBody(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	setProps(t, a, `{"resolve":"max"}`)
	writeAll(t, a, "7")
	const path = "/buckets/b/keys/k?returnbody=true"
	r := WantResponse(t, Do(a, "PUT", path, "5", "Content-Type", "application/json"), 200, "7")
	if !strings.HasSuffix(r.Header.Get("X-Cartwheel-Receipt"), " resolved=max") {
		t.Errorf("receipt: %s", r.Header.Get("X-Cartwheel-Receipt"))
	}
	WantResponse(t, Do(a, "PUT", path+"&resolve=siblings", "6", "Content-Type", "application/json"), 300, "-")
}

// Siblings that the resolve mode cannot merge are returned unchanged.
func TestNotResolved(t *testing.T) {
	for _, c := range []struct {
		name, how string
		headers   []string
		value     string
	}{
		{"another content type", "union", []string{"Content-Type", "text/plain"}, `["x"]`},
		{"a value that does not parse", "union", []string{"Content-Type", "application/json"}, `["x"`},
		{"a value of another form", "max", []string{"Content-Type", "application/json"}, `["x"]`},
		{"a compressed value", "union", []string{"Content-Type", "application/json", "Content-Encoding", "gzip"}, `["x"]`},
		{"no rule", "siblings", []string{"Content-Type", "application/json"}, `["x"]`},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := NewCluster(t).NewAPI(t)
			setProps(t, a, `{"resolve":"`+c.how+`"}`)
			writeAll(t, a, `["y"]`)
			WantResponse(t, Do(a, "PUT", "/buckets/b/keys/k", c.value, c.headers...), 204, "")
			r := WantResponse(t, Do(a, "GET", "/buckets/b/keys/k", ""), 300, "-")
			if strings.Contains(r.Header.Get("X-Cartwheel-Receipt"), "resolved") {
				t.Errorf("receipt: %s", r.Header.Get("X-Cartwheel-Receipt"))
			}
			// lww can resolve any siblings.
			WantResponse(t, Do(a, "GET", "/buckets/b/keys/k?resolve=lww", "", "Accept-Encoding", "gzip"), 200, "-")
		})
	}
}

func TestResolvedWithTombstone(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	setProps(t, a, `{"resolve":"union"}`)
	writeAll(t, a, `[1]`)
	first := Do(a, "GET", "/buckets/b/keys/k", "")
	writeAll(t, a, `[2]`, `[3]`)
	WantResponse(t, Do(a, "DELETE", "/buckets/b/keys/k", "", "X-Riak-Vclock", first.Header.Get("X-Riak-Vclock")), 204, "")
	WantResponse(t, Do(a, "GET", "/buckets/b/keys/k", ""), 200, `[2,3]`)
	all := Do(a, "GET", "/buckets/b/keys/k", "")
	WantResponse(t, Do(a, "DELETE", "/buckets/b/keys/k", "", "X-Riak-Vclock", all.Header.Get("X-Riak-Vclock")), 204, "")
	r := WantResponse(t, Do(a, "GET", "/buckets/b/keys/k", ""), 404, "not found\n")
	if strings.Contains(r.Header.Get("X-Cartwheel-Receipt"), "resolved") {
		t.Errorf("receipt: %s", r.Header.Get("X-Cartwheel-Receipt"))
	}
}

func TestResolveParameter(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for _, word := range []string{"union", "UNION", "", "newest"} {
		status := 400
		if word == "union" {
			status = 404
		}
		r := Do(a, "GET", "/buckets/b/keys/none?resolve="+word, "")
		if body := ReadText(t, r); r.StatusCode != status || status == 400 && !strings.Contains(body, "resolve query parameter must be one of") {
			t.Errorf("%q: %d %q", word, r.StatusCode, body)
		}
	}
	setProps(t, a, `{"resolve":"union"}`)
	writeAll(t, a, `[1]`, `[2]`)
	WantResponse(t, Do(a, "GET", "/buckets/b/keys/k?resolve=default", ""), 200, `[1,2]`)
	WantResponse(t, Do(a, "PUT", "/buckets/b/props", `{"props":{"resolve":"newest"}}`, "Content-Type", "application/json"), 400, "-")
}

func BenchmarkResolvedRead(b *testing.B) {
	c := NewCluster(b)
	a := c.NewAPI(b)
	for range 2 {
		Do(a, "PUT", "/buckets/b/keys/k", `["some item","another item"]`, "Content-Type", "application/json")
	}
	for _, query := range []string{"", "?resolve=lww", "?resolve=union"} {
		b.Run("siblings=2/query="+query, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				Do(a, "GET", "/buckets/b/keys/k"+query, "")
			}
		})
	}
}

// Last-Modified is the time of the newest sibling, even if an older value wins.
func TestResolvedTime(t *testing.T) {
	c := NewCluster(t)
	key := ring.Key{Type: "default", Bucket: "b", Key: "k"}
	old, late := time.Unix(1e9, 0).UTC(), time.Unix(1e9+3600, 0).UTC()
	c.StoreDirectly(key, vclock.Write{ContentType: "application/json", Value: []byte("7"), Time: vclock.TimeOf(old)})
	c.StoreDirectly(key, vclock.Write{ContentType: "application/json", Value: []byte("5"), Time: vclock.TimeOf(late)})
	r := WantResponse(t, Do(c.NewAPI(t), "GET", "/buckets/b/keys/k?resolve=max", ""), 200, "7")
	if got := r.Header.Get("Last-Modified"); got != late.Format(http.TimeFormat) {
		t.Errorf("Last-Modified %s, want %s", got, late.Format(http.TimeFormat))
	}
}
