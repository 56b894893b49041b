package buckets_test

import (
	"errors"
	"strings"
	"testing"

	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
)

func TestTypes(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	list := func(response string) {
		t.Helper()
		r := WantResponse(t, Do(a, "GET", "/types", ""), 200, `{"types":[`+response+`]}`+"\n")
		if r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("Content-Type %q", r.Header.Get("Content-Type"))
		}
	}
	list(`"default"`)
	const key = "/types/a%20b/buckets/b/keys/k"
	for _, target := range []string{key, "/types/a%20b/buckets/b/props", "/types/a%20b/props"} {
		r := WantResponse(t, Do(a, "GET", target, ""), 404, "-")
		WantResponse(t, Do(a, "HEAD", target, ""), 404, "")
		if strings.Contains(target, "keys") != (r.Header.Get("Content-Type") == "text/plain") {
			t.Errorf("%s: Content-Type %q", target, r.Header.Get("Content-Type"))
		}
	}
	WantResponse(t, Do(a, "PUT", key, "x", "Content-Type", "text/plain"), 404, "Unknown bucket type: a b")
	WantResponse(t, Do(a, "DELETE", key, ""), 404, "Unknown bucket type: a b")
	WantResponse(t, Do(a, "GET", "/types/a%20b/props", ""), 404, `{"error":"Unknown bucket type: a b"}`+"\n")
	WantResponse(t, Do(a, "DELETE", "/types/a%20b/props", ""), 404, "Unknown bucket type: a b")

	ChangeType(t, a, "a%20b", `{"props":{}}`, 204, "")
	list(`"a b","default"`)
	Put(t, a, key, "x")
	WantResponse(t, Do(a, "GET", key, ""), 200, "x")
	WantResponse(t, Do(a, "GET", "/buckets/b/keys/k", ""), 404, "-") // The default type has a separate key space.
	ChangeType(t, a, "a%20b", `{"props":{"r":"one","pr":2,"backend":"x"}}`, 204, "")
	if p := shownProps(t, a, "/types/a%20b/props"); p["pr"] != 2.0 || p["backend"] != "x" || p["active"] != true || p["allow_mult"] != true {
		t.Errorf("shown of the type: %v", p)
	}
	if p := shownProps(t, a, "/types/a+b/buckets/b/props"); p["pr"] != 2.0 || p["name"] != "b" {
		t.Errorf("shown of its bucket: %v", p)
	}
	Do(a, "GET", key, "")
	if o := c.Gets[len(c.Gets)-1].Options; o.R != 1 || o.PR != 2 {
		t.Errorf("the type does not steer a read: %+v", o)
	}
	WantResponse(t, Do(a, "PUT", "/types/a%20b/buckets/b/props", `{"props":{"pr":1}}`, "Content-Type", "application/json"), 204, "")
	if p := shownProps(t, a, "/types/a%20b/buckets/b/props"); p["pr"] != 1.0 || p["r"] != "one" {
		t.Errorf("shown of a bucket with its own: %v", p)
	}
	WantResponse(t, Do(a, "DELETE", "/types/a%20b/buckets/b/props", ""), 204, "")
	if p := shownProps(t, a, "/types/a%20b/buckets/b/props"); p["pr"] != 2.0 {
		t.Errorf("after the reset: %v", p)
	}
	if p := shownProps(t, a, "/types/default/props"); p["pr"] != 0.0 || p["n_val"] != 3.0 || p["name"] != nil {
		t.Errorf("shown of the type default: %v", p)
	}
	WantResponse(t, Do(a, "HEAD", "/types/a%20b/props", ""), 200, "")
}

func TestInvalidTypes(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const form = "bucket type PUT must be a JSON object of the form:\n{\"props\":{...bucket properties...}}\n"
	ChangeType(t, a, "t", `{"props":1}`, 400, form+"the field \"props\" is not a JSON object\n")
	ChangeType(t, a, "t", `{"props":{"r":0,"datatype":"flag","consistent":true,"resolve":"x"}}`, 400,
		`{"datatype":"not_valid_datatype","r":"not_valid_quorum","resolve":"not_valid_resolve"}`+"\n")
	ChangeType(t, a, "t", `{"props":{"x":"`+strings.Repeat("y", 100<<10)+`"}}`, 413, "-")
	ChangeType(t, a, "t", `{"props":{"x":"`+strings.Repeat("y", 200<<10)+`"}}`, 413, "-")
	WantResponse(t, Do(a, "PUT", "/types/t/props", `{"props":{}}`, "Content-Type", "text/plain"), 415, "-")
	for _, name := range []string{"a%2Fb", "%00", "%0A", "%FF", strings.Repeat("x", 256)} {
		ChangeType(t, a, name, `{"props":{}}`, 400, `{"error":"the name of a bucket type must be 1 to 255 bytes of printable UTF-8, must not contain a slash, and must not be \".\" or \"..\""}`+"\n")
	}
	ChangeType(t, a, strings.Repeat("x", 5000), `{"props":{}}`, 414, "-")

	r := ChangeType(t, a, "default", `{"props":{}}`, 405, "-")
	if r.Header.Get("Allow") != "HEAD, GET" {
		t.Errorf("the type default allows %q", r.Header.Get("Allow"))
	}
	r = WantResponse(t, Do(a, "DELETE", "/types/default/props", ""), 405, "-")
	if r.Header.Get("Allow") != "HEAD, GET, PUT" {
		t.Errorf("a type allows %q", r.Header.Get("Allow"))
	}
	WantResponse(t, Do(a, "PUT", "/types", `{}`), 405, "-")
	if c.Table.Set().Stats().Entries != 0 {
		t.Error("something was changed")
	}
	c.OnApply = func(props.Change) error { return errors.New("no disk") }
	r = ChangeType(t, a, "t", `{"props":{}}`, 503, `{"error":"no disk"}`+"\n")
	if r.Header.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
}

// The n_val of a type can be changed only while all its buckets are empty.
func TestTypeNVal(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	ChangeType(t, a, "t", `{"props":{"n_val":5}}`, 204, "")
	ChangeType(t, a, "tt", `{"props":{}}`, 204, "")
	Put(t, a, "/types/tt/buckets/b/keys/k", "x")
	Put(t, a, KeyPath, "x")
	ChangeType(t, a, "t", `{"props":{"n_val":2}}`, 204, "")
	Put(t, a, "/types/t/buckets/b/keys/k", "x")
	r := ChangeType(t, a, "t", `{"props":{"n_val":3}}`, 409, "-")
	if r.Header.Get("Content-Type") != "application/json" {
		t.Errorf("Content-Type %q", r.Header.Get("Content-Type"))
	}
	ChangeType(t, a, "t", `{"props":{"n_val":2,"r":"one"}}`, 204, "")
	if p := shownProps(t, a, "/types/t/props"); p["n_val"] != 2.0 || p["r"] != "one" {
		t.Errorf("properties %v", p)
	}
	// An empty bucket can override the type's n_val, and can be reset to it.
	const other = "/types/t/buckets/other/props"
	WantResponse(t, Do(a, "PUT", other, `{"props":{"n_val":1}}`, "Content-Type", "application/json"), 204, "")
	WantResponse(t, Do(a, "DELETE", other, ""), 204, "")
	c.OnBucketEmpty = func() (bool, error) { return false, errors.New("n2 is away") }
	ChangeType(t, a, "new", `{"props":{"n_val":3}}`, 204, "")
	ChangeType(t, a, "other", `{"props":{"n_val":1}}`, 503, `{"error":"n_val can be changed only while every bucket of the type is empty, and this cannot be checked at the moment: n2 is away"}`+"\n")
}

// FuzzTypeProps checks that any type name and body are either applied, or rejected with a message
// and without effect.
func FuzzTypeProps(f *testing.F) {
	f.Add("t", `{"props":{"r":1}}`)
	f.Add("a/b", `{"props":{"n_val":-1,"x":[{}]}}`)
	f.Add("\xc3\xa4", `{"props":`)
	f.Add("default", `{"props":{}}`)
	f.Fuzz(func(t *testing.T, typ, body string) {
		c := NewCluster(t)
		target := "/types/" + web.EncodeSegment(typ) + "/props"
		if typ == "" {
			return // The path would be /types/props, which has no route.
		}
		r := Do(c.NewAPI(t), "PUT", target, body, "Content-Type", "application/json")
		got := ReadText(t, r)
		switch {
		case r.StatusCode == 204 && got == "" && c.Table.Set().HasType(typ):
		case (r.StatusCode == 400 || r.StatusCode == 405 || r.StatusCode == 413 || r.StatusCode == 414) && got != "" && c.Table.Set().Stats().Entries == 0:
		default:
			t.Fatalf("%q %q: %d %q", typ, body, r.StatusCode, got)
		}
	})
}
