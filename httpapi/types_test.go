package httpapi

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
)

// changeType sends a property change for a bucket type, and checks the response.
func changeType(t *testing.T, a *API, typ, body string, status int, response string) *http.Response {
	t.Helper()
	return wantResponse(t, do(a, "PUT", "/types/"+typ+"/props", body, "Content-Type", "application/json"), status, response)
}

func TestTypes(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	list := func(response string) {
		t.Helper()
		r := wantResponse(t, do(a, "GET", "/types", ""), 200, `{"types":[`+response+`]}`+"\n")
		if r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("Content-Type %q", r.Header.Get("Content-Type"))
		}
	}
	list(`"default"`)
	const key = "/types/a%20b/buckets/b/keys/k"
	for _, target := range []string{key, "/types/a%20b/buckets/b/props", "/types/a%20b/props"} {
		r := wantResponse(t, do(a, "GET", target, ""), 404, "-")
		wantResponse(t, do(a, "HEAD", target, ""), 404, "")
		if strings.Contains(target, "keys") != (r.Header.Get("Content-Type") == "text/plain") {
			t.Errorf("%s: Content-Type %q", target, r.Header.Get("Content-Type"))
		}
	}
	wantResponse(t, do(a, "PUT", key, "x", "Content-Type", "text/plain"), 404, "Unknown bucket type: a b")
	wantResponse(t, do(a, "DELETE", key, ""), 404, "Unknown bucket type: a b")
	wantResponse(t, do(a, "GET", "/types/a%20b/props", ""), 404, `{"error":"Unknown bucket type: a b"}`+"\n")
	wantResponse(t, do(a, "DELETE", "/types/a%20b/props", ""), 404, "Unknown bucket type: a b")

	changeType(t, a, "a%20b", `{"props":{}}`, 204, "")
	list(`"a b","default"`)
	put(t, a, key, "x")
	wantResponse(t, do(a, "GET", key, ""), 200, "x")
	wantResponse(t, do(a, "GET", "/buckets/b/keys/k", ""), 404, "-") // The default type has a separate key space.
	changeType(t, a, "a%20b", `{"props":{"r":"one","pr":2,"backend":"x"}}`, 204, "")
	if p := shownProps(t, a, "/types/a%20b/props"); p["pr"] != 2.0 || p["backend"] != "x" || p["active"] != true || p["allow_mult"] != true {
		t.Errorf("shown of the type: %v", p)
	}
	if p := shownProps(t, a, "/types/a+b/buckets/b/props"); p["pr"] != 2.0 || p["name"] != "b" {
		t.Errorf("shown of its bucket: %v", p)
	}
	do(a, "GET", key, "")
	if o := c.gets[len(c.gets)-1].Options; o.R != 1 || o.PR != 2 {
		t.Errorf("the type does not steer a read: %+v", o)
	}
	wantResponse(t, do(a, "PUT", "/types/a%20b/buckets/b/props", `{"props":{"pr":1}}`, "Content-Type", "application/json"), 204, "")
	if p := shownProps(t, a, "/types/a%20b/buckets/b/props"); p["pr"] != 1.0 || p["r"] != "one" {
		t.Errorf("shown of a bucket with its own: %v", p)
	}
	wantResponse(t, do(a, "DELETE", "/types/a%20b/buckets/b/props", ""), 204, "")
	if p := shownProps(t, a, "/types/a%20b/buckets/b/props"); p["pr"] != 2.0 {
		t.Errorf("after the reset: %v", p)
	}
	if p := shownProps(t, a, "/types/default/props"); p["pr"] != 0.0 || p["n_val"] != 3.0 || p["name"] != nil {
		t.Errorf("shown of the type default: %v", p)
	}
	wantResponse(t, do(a, "HEAD", "/types/a%20b/props", ""), 200, "")
}

func TestInvalidTypes(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	const form = "bucket type PUT must be a JSON object of the form:\n{\"props\":{...bucket properties...}}\n"
	changeType(t, a, "t", `{"props":1}`, 400, form+"the field \"props\" is not a JSON object\n")
	changeType(t, a, "t", `{"props":{"r":0,"datatype":"flag","consistent":true,"resolve":"x"}}`, 400,
		`{"datatype":"not_valid_datatype","r":"not_valid_quorum","resolve":"not_valid_resolve"}`+"\n")
	changeType(t, a, "t", `{"props":{"x":"`+strings.Repeat("y", 100<<10)+`"}}`, 413, "-")
	changeType(t, a, "t", `{"props":{"x":"`+strings.Repeat("y", 200<<10)+`"}}`, 413, "-")
	wantResponse(t, do(a, "PUT", "/types/t/props", `{"props":{}}`, "Content-Type", "text/plain"), 415, "-")
	for _, name := range []string{"a%2Fb", "%00", "%0A", "%FF", strings.Repeat("x", 256)} {
		changeType(t, a, name, `{"props":{}}`, 400, `{"error":"the name of a bucket type must be 1 to 255 bytes of printable UTF-8, must not contain a slash, and must not be \".\" or \"..\""}`+"\n")
	}
	changeType(t, a, strings.Repeat("x", 5000), `{"props":{}}`, 414, "-")

	r := changeType(t, a, "default", `{"props":{}}`, 405, "-")
	if r.Header.Get("Allow") != "HEAD, GET" {
		t.Errorf("the type default allows %q", r.Header.Get("Allow"))
	}
	r = wantResponse(t, do(a, "DELETE", "/types/default/props", ""), 405, "-")
	if r.Header.Get("Allow") != "HEAD, GET, PUT" {
		t.Errorf("a type allows %q", r.Header.Get("Allow"))
	}
	wantResponse(t, do(a, "PUT", "/types", `{}`), 405, "-")
	if c.table.Set().Stats().Entries != 0 {
		t.Error("something was changed")
	}
	c.apply = func(props.Change) error { return errors.New("no disk") }
	r = changeType(t, a, "t", `{"props":{}}`, 503, `{"error":"no disk"}`+"\n")
	if r.Header.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
}

// The n_val of a type can be changed only while all its buckets are empty.
func TestTypeNVal(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	changeType(t, a, "t", `{"props":{"n_val":5}}`, 204, "")
	changeType(t, a, "tt", `{"props":{}}`, 204, "")
	put(t, a, "/types/tt/buckets/b/keys/k", "x")
	put(t, a, keyPath, "x")
	changeType(t, a, "t", `{"props":{"n_val":2}}`, 204, "")
	put(t, a, "/types/t/buckets/b/keys/k", "x")
	r := changeType(t, a, "t", `{"props":{"n_val":3}}`, 409, "-")
	if r.Header.Get("Content-Type") != "application/json" {
		t.Errorf("Content-Type %q", r.Header.Get("Content-Type"))
	}
	changeType(t, a, "t", `{"props":{"n_val":2,"r":"one"}}`, 204, "")
	if p := shownProps(t, a, "/types/t/props"); p["n_val"] != 2.0 || p["r"] != "one" {
		t.Errorf("properties %v", p)
	}
	// An empty bucket can override the type's n_val, and can be reset to it.
	const other = "/types/t/buckets/other/props"
	wantResponse(t, do(a, "PUT", other, `{"props":{"n_val":1}}`, "Content-Type", "application/json"), 204, "")
	wantResponse(t, do(a, "DELETE", other, ""), 204, "")
	c.empty = func() (bool, error) { return false, errors.New("n2 is away") }
	changeType(t, a, "new", `{"props":{"n_val":3}}`, 204, "")
	changeType(t, a, "other", `{"props":{"n_val":1}}`, 503, `{"error":"n_val can be changed only while every bucket of the type is empty, and this cannot be checked at the moment: n2 is away"}`+"\n")
}

// FuzzTypeProps checks that any type name and body are either applied, or rejected with a message
// and without effect.
func FuzzTypeProps(f *testing.F) {
	f.Add("t", `{"props":{"r":1}}`)
	f.Add("a/b", `{"props":{"n_val":-1,"x":[{}]}}`)
	f.Add("\xc3\xa4", `{"props":`)
	f.Add("default", `{"props":{}}`)
	f.Fuzz(func(t *testing.T, typ, body string) {
		c := newFakeCluster(t)
		target := "/types/" + web.EncodeSegment(typ) + "/props"
		if typ == "" {
			return // The path would be /types/props, which has no route.
		}
		r := do(c.newAPI(t), "PUT", target, body, "Content-Type", "application/json")
		got := readText(t, r)
		switch {
		case r.StatusCode == 204 && got == "" && c.table.Set().HasType(typ):
		case (r.StatusCode == 400 || r.StatusCode == 405 || r.StatusCode == 413 || r.StatusCode == 414) && got != "" && c.table.Set().Stats().Entries == 0:
		default:
			t.Fatalf("%q %q: %d %q", typ, body, r.StatusCode, got)
		}
	})
}
