package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/data/props"
)

const bucketProps = "/buckets/b/props"

// changeProps sends a property change for bucket b, and checks the response.
func changeProps(t *testing.T, a *API, body string, status int, response string) {
	t.Helper()
	wantResponse(t, do(a, "PUT", bucketProps, body, "Content-Type", "application/json"), status, response)
}

func shownProps(t *testing.T, a *API, path string) map[string]any {
	t.Helper()
	r := do(a, "GET", path, "")
	if r.StatusCode != 200 || r.Header.Get("Content-Type") != "application/json" {
		t.Fatalf("GET %s: %d %v", path, r.StatusCode, r.Header)
	}
	var v struct{ Props map[string]any }
	if err := json.Unmarshal([]byte(readText(t, r)), &v); err != nil {
		t.Fatal(err)
	}
	return v.Props
}

func TestProps(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	if p := shownProps(t, a, bucketProps); p["name"] != "b" || p["n_val"] != 3.0 || p["allow_mult"] != true || p["r"] != "quorum" {
		t.Errorf("defaults: %v", p)
	}
	changeProps(t, a, `{"props":{"r":"one","pw":2,"notfound_ok":false,"read_repair":"before","backend":"x"}}`, 204, "")
	if p := shownProps(t, a, "/types/default"+bucketProps); p["r"] != "one" || p["pw"] != 2.0 || p["backend"] != "x" {
		t.Errorf("after the change: %v", p)
	}
	do(a, "GET", keyPath, "")
	if o := c.gets[0].Options; o.R != 1 || o.NotFoundOK || !o.RepairBefore {
		t.Errorf("the properties do not steer a read: %+v", o)
	}
	wantResponse(t, do(a, "DELETE", bucketProps, ""), 204, "")
	wantResponse(t, do(a, "DELETE", bucketProps, ""), 204, "")
	if p := shownProps(t, a, bucketProps); p["r"] != "quorum" || p["backend"] != nil {
		t.Errorf("after the reset: %v", p)
	}
	wantResponse(t, do(a, "HEAD", bucketProps, ""), 200, "")
}

func TestInvalidProps(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	const form = "bucket PUT must be a JSON object of the form:\n{\"props\":{...bucket properties...}}\n"
	changeProps(t, a, "{}", 400, form+"the field \"props\" is missing\n")
	changeProps(t, a, `{"props":{"r":1,}}`, 400, form+"line 1, column 17: expected a name in double quotes, found '}'\n")
	changeProps(t, a, `{"props":{"r":0,"allow_mult":"maybe","w":"one"}}`, 400, `{"allow_mult":"not_boolean","r":"not_valid_quorum"}`+"\n")
	changeProps(t, a, `{"props":{"x":"`+strings.Repeat("y", 100<<10)+`"}}`, 413, "-")
	changeProps(t, a, `{"props":{"x":"`+strings.Repeat("y", 200<<10)+`"}}`, 413, "-")
	for _, kind := range []string{"text/plain", "", "application"} {
		wantResponse(t, do(a, "PUT", bucketProps, `{"props":{"w":"one"}}`, "Content-Type", kind), 415, `{"error":"Content-Type must be application/json"}`+"\n")
	}
	wantResponse(t, do(a, "PUT", "/types/nope"+bucketProps, `{}`), 404, `{"error":"Unknown bucket type: nope"}`+"\n")
	wantResponse(t, do(a, "GET", "/types/nope"+bucketProps, ""), 404, "-")
	r := wantResponse(t, do(a, "POST", bucketProps, `{}`), 405, "-")
	if r.Header.Get("Allow") != "HEAD, GET, PUT, DELETE" {
		t.Errorf("Allow: %q", r.Header.Get("Allow"))
	}
	if c.table.Set().Stats().Entries != 0 {
		t.Error("something was changed")
	}
	changeProps(t, a, `{"props":{}}`, 204, "")
	wantResponse(t, do(a, "PUT", bucketProps, `{"props":{"w":"one"}}`, "Content-Type", "application/json; charset=utf-8"), 204, "")

	c.apply = func(props.Change) error { return fmt.Errorf("%w: too many", props.ErrFull) }
	changeProps(t, a, `{"props":{}}`, 507, `{"error":"the cluster's limit for bucket properties is reached: too many"}`+"\n")
	c.apply = func(props.Change) error { return errors.New("no disk") }
	changeProps(t, a, `{"props":{}}`, 503, `{"error":"no disk"}`+"\n")
}

// n_val can be changed or reset only while the bucket is empty.
func TestNVal(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	changeProps(t, a, `{"props":{"n_val":5}}`, 204, "")
	put(t, a, "/buckets/other/keys/k", "x")
	changeProps(t, a, `{"props":{"n_val":2}}`, 204, "")
	put(t, a, keyPath, "x")
	changeProps(t, a, `{"props":{"n_val":3}}`, 409, `{"error":"n_val can be changed only while the bucket is empty, and deleted keys count `+
		`until their tombstones are reaped (up to a day); copy the objects to a new bucket with the desired n_val instead"}`+"\n")
	changeProps(t, a, `{"props":{"n_val":2,"r":"one"}}`, 204, "") // n_val is unchanged.
	wantResponse(t, do(a, "DELETE", bucketProps, ""), 409, "-")
	if p := shownProps(t, a, bucketProps); p["n_val"] != 2.0 || p["r"] != "one" {
		t.Errorf("properties %v", p)
	}
	c.empty = func() (bool, error) { return true, errors.New("n2 is away") }
	r := do(a, "DELETE", bucketProps, "")
	wantResponse(t, r, 503, `{"error":"n_val can be changed only while the bucket is empty, and this cannot be checked at the moment: n2 is away"}`+"\n")
	if r.Header.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
	c.empty = func() (bool, error) { return true, nil }
	wantResponse(t, do(a, "DELETE", bucketProps, ""), 204, "")
}

// FuzzProps checks that any body is either applied, or rejected with a message and without effect.
func FuzzProps(f *testing.F) {
	for _, s := range []string{`{"props":{"r":1}}`, `{"props":{"n_val":-1,"x":[{}]}}`, `{"props":`, "\x00"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, body string) {
		c := newFakeCluster(t)
		r := do(c.newAPI(t), "PUT", bucketProps, body, "Content-Type", "application/json")
		got := readText(t, r)
		switch {
		case r.StatusCode == 204 && got == "":
		case (r.StatusCode == 400 || r.StatusCode == 413) && got != "" && c.table.Set().Stats().Entries == 0:
		default:
			t.Fatalf("%q: %d %q", body, r.StatusCode, got)
		}
	})
}
