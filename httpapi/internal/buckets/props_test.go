package buckets_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/data/props"
	. "cartwheel/internal/testkit/apitest"
)

// changeProps sends a property change for bucket b, and checks the response.
func changeProps(t *testing.T, a *API, body string, status int, response string) {
	t.Helper()
	WantResponse(t, Do(a, "PUT", BucketProps, body, "Content-Type", "application/json"), status, response)
}

func shownProps(t *testing.T, a *API, path string) map[string]any {
	t.Helper()
	r := Do(a, "GET", path, "")
	if r.StatusCode != 200 || r.Header.Get("Content-Type") != "application/json" {
		t.Fatalf("GET %s: %d %v", path, r.StatusCode, r.Header)
	}
	var v struct{ Props map[string]any }
	if err := json.Unmarshal([]byte(ReadText(t, r)), &v); err != nil {
		t.Fatal(err)
	}
	return v.Props
}

func TestProps(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	if p := shownProps(t, a, BucketProps); p["name"] != "b" || p["n_val"] != 3.0 || p["allow_mult"] != true || p["r"] != "quorum" {
		t.Errorf("defaults: %v", p)
	}
	changeProps(t, a, `{"props":{"r":"one","pw":2,"notfound_ok":false,"read_repair":"before","backend":"x"}}`, 204, "")
	if p := shownProps(t, a, "/types/default"+BucketProps); p["r"] != "one" || p["pw"] != 2.0 || p["backend"] != "x" {
		t.Errorf("after the change: %v", p)
	}
	Do(a, "GET", KeyPath, "")
	if o := c.Gets[0].Options; o.R != 1 || o.NotFoundOK || !o.RepairBefore {
		t.Errorf("the properties do not steer a read: %+v", o)
	}
	WantResponse(t, Do(a, "DELETE", BucketProps, ""), 204, "")
	WantResponse(t, Do(a, "DELETE", BucketProps, ""), 204, "")
	if p := shownProps(t, a, BucketProps); p["r"] != "quorum" || p["backend"] != nil {
		t.Errorf("after the reset: %v", p)
	}
	WantResponse(t, Do(a, "HEAD", BucketProps, ""), 200, "")
}

func TestInvalidProps(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const form = "bucket PUT must be a JSON object of the form:\n{\"props\":{...bucket properties...}}\n"
	changeProps(t, a, "{}", 400, form+"the field \"props\" is missing\n")
	changeProps(t, a, `{"props":{"r":1,}}`, 400, form+"line 1, column 17: expected a name in double quotes, found '}'\n")
	changeProps(t, a, `{"props":{"r":0,"allow_mult":"maybe","w":"one"}}`, 400, `{"allow_mult":"not_boolean","r":"not_valid_quorum"}`+"\n")
	changeProps(t, a, `{"props":{"x":"`+strings.Repeat("y", 100<<10)+`"}}`, 413, "-")
	changeProps(t, a, `{"props":{"x":"`+strings.Repeat("y", 200<<10)+`"}}`, 413, "-")
	for _, kind := range []string{"text/plain", "", "application"} {
		WantResponse(t, Do(a, "PUT", BucketProps, `{"props":{"w":"one"}}`, "Content-Type", kind), 415, `{"error":"Content-Type must be application/json"}`+"\n")
	}
	WantResponse(t, Do(a, "PUT", "/types/nope"+BucketProps, `{}`), 404, `{"error":"Unknown bucket type: nope"}`+"\n")
	WantResponse(t, Do(a, "GET", "/types/nope"+BucketProps, ""), 404, "-")
	r := WantResponse(t, Do(a, "POST", BucketProps, `{}`), 405, "-")
	if r.Header.Get("Allow") != "HEAD, GET, PUT, DELETE" {
		t.Errorf("Allow: %q", r.Header.Get("Allow"))
	}
	if c.Table.Set().Stats().Entries != 0 {
		t.Error("something was changed")
	}
	changeProps(t, a, `{"props":{}}`, 204, "")
	WantResponse(t, Do(a, "PUT", BucketProps, `{"props":{"w":"one"}}`, "Content-Type", "application/json; charset=utf-8"), 204, "")

	c.OnApply = func(props.Change) error { return fmt.Errorf("%w: too many", props.ErrFull) }
	changeProps(t, a, `{"props":{}}`, 507, `{"error":"the cluster's limit for bucket properties is reached: too many"}`+"\n")
	c.OnApply = func(props.Change) error { return errors.New("no disk") }
	changeProps(t, a, `{"props":{}}`, 503, `{"error":"no disk"}`+"\n")
}

// n_val can be changed or reset only while the bucket is empty.
func TestNVal(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	changeProps(t, a, `{"props":{"n_val":5}}`, 204, "")
	Put(t, a, "/buckets/other/keys/k", "x")
	changeProps(t, a, `{"props":{"n_val":2}}`, 204, "")
	Put(t, a, KeyPath, "x")
	changeProps(t, a, `{"props":{"n_val":3}}`, 409, `{"error":"n_val can be changed only while the bucket is empty, and deleted keys count `+
		`until their tombstones are reaped (up to a day); copy the objects to a new bucket with the desired n_val instead, `+
		`or change N for the whole cluster with \"cartwheel cluster commit\""}`+"\n")
	changeProps(t, a, `{"props":{"n_val":2,"r":"one"}}`, 204, "") // n_val is unchanged.
	WantResponse(t, Do(a, "DELETE", BucketProps, ""), 409, "-")
	if p := shownProps(t, a, BucketProps); p["n_val"] != 2.0 || p["r"] != "one" {
		t.Errorf("properties %v", p)
	}
	c.OnBucketEmpty = func() (bool, error) { return true, errors.New("n2 is away") }
	r := Do(a, "DELETE", BucketProps, "")
	WantResponse(t, r, 503, `{"error":"n_val can be changed only while the bucket is empty, and this cannot be checked at the moment: n2 is away"}`+"\n")
	if r.Header.Get("Retry-After") == "" {
		t.Error("no Retry-After")
	}
	c.OnBucketEmpty = func() (bool, error) { return true, nil }
	WantResponse(t, Do(a, "DELETE", BucketProps, ""), 204, "")
}

// FuzzProps checks that any body is either applied, or rejected with a message and without effect.
func FuzzProps(f *testing.F) {
	for _, s := range []string{`{"props":{"r":1}}`, `{"props":{"n_val":-1,"x":[{}]}}`, `{"props":`, "\x00"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, body string) {
		c := NewCluster(t)
		r := Do(c.NewAPI(t), "PUT", BucketProps, body, "Content-Type", "application/json")
		got := ReadText(t, r)
		switch {
		case r.StatusCode == 204 && got == "":
		case (r.StatusCode == 400 || r.StatusCode == 413) && got != "" && c.Table.Set().Stats().Entries == 0:
		default:
			t.Fatalf("%q: %d %q", body, r.StatusCode, got)
		}
	})
}

func TestValueLimitWithoutEffectCannotBeRepeated(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	stored := `{"version":1,"buckets":[{"type":"default","bucket":"b","props":[{"name":"max_value_bytes","time":1,"node":"old","value":5}]}]}`
	if _, err := c.Table.Merge([]byte(stored)); err != nil {
		t.Fatal(err)
	}

	put := func(body string) int {
		r := Do(a, "PUT", "/v1"+BucketProps, body)
		ReadText(t, r)
		return r.StatusCode
	}
	if status := put(`{"max_value_bytes":5}`); status != 400 {
		t.Errorf("a limit that stays without effect got %d", status)
	}
	if status := put(ReadText(t, Do(a, "GET", "/v1"+BucketProps, ""))); status != 204 {
		t.Errorf("a client that sends back what it has read got %d", status)
	}
}
