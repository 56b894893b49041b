package cli

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
)

// checkDataTypes checks the results and errors of the commands for data types. It uses the keys of the help examples.
func (c commandRunner) checkDataTypes(t *testing.T) {
	t.Helper()
	words := strings.Fields
	c.expect(t, words("get stock apples --type counters"), 0, "-5\n")
	c.expect(t, words("get carts anna --type sets"), 0, `["milk","tea"]`+"\n")
	c.expect(t, words("put carts anna jam --type sets"), 1, "", "cartwheel update")
	c.expect(t, words(`update carts anna {"remove":"jam"} --type sets`), 1, "", "not_present")
	c.expect(t, words("incr carts anna --type sets"), 1, "", "Invalid operation on datatype 'set'")
	c.expect(t, words("delete carts anna --type sets"), 0, "")
	c.expect(t, words("get carts anna --type sets"), 3, "", "sets/carts/anna was deleted")
	c.expect(t, words("get carts anna --type gsets"), 3, "", "was not found")

	retried := words("incr pages home 9007199254740993 --type default --request-id " + strings.Repeat("a", 32))
	c.expect(t, retried, 0, "9007199254740993\n")
	c.expect(t, retried, 0, "9007199254740993\n")
	c.expect(t, words("get pages home"), 0, "9007199254740993\n")
	c.expect(t, words("incr pages home"), 1, "", `give the type "default"`)
	c.expect(t, words("put pages plain text --content-type application/riak_counter"), 0, "")
	c.expect(t, words("get pages plain"), 0, "text")
	c.expect(t, words("incr pages plain --type default"), 1, "", "the key is not a counter")
}

// checkTypedClient checks that a real node understands the Go client's operations, and that the client understands the
// node's results and errors.
func checkTypedClient(t *testing.T, endpoints []string) {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: endpoints})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	bucket := client.Bucket{Type: "maps", Name: "profiles"}
	key := bucket.Key("anna")
	first, err := c.Apply(t.Context(), key, client.MapOp{
		Counters: map[string]int64{"n": 5}, Flags: map[string]bool{"f": true},
		Maps: map[string]client.MapOp{"m": {Registers: map[string]string{"r": "<é>"}, Sets: map[string]client.SetOp{"s": {Add: []string{"a"}}}}},
	}, client.ApplyOptions{ReturnValue: true, TTL: time.Hour})
	if err != nil || first.Expires.IsZero() {
		t.Fatalf("Apply returned %+v, %v", first, err)
	}
	results, err := c.BatchDo(t.Context(), bucket, []client.BatchOp{
		{Kind: client.BatchUpdate, Key: key.Key, Update: client.MapOp{Counters: map[string]int64{"n": 2}}},
		{Kind: client.BatchUpdate, Key: key.Key, Update: client.MapOp{Remove: []string{"n_counter", "f_flag"}}, Context: first.Context},
		{Kind: client.BatchGet, Key: key.Key},
	}, client.BatchOptions{ReturnBody: true})
	if err != nil {
		t.Fatal(err)
	}
	want := client.MapValue{
		Counters: map[string]int64{"n": 2},
		Maps:     map[string]client.MapValue{"m": {Registers: map[string]string{"r": "<é>"}, Sets: map[string][]string{"s": {"a"}}}},
	}
	for _, r := range results[1:] {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
		if got, err := r.Typed.Map(); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("the batch returned %s, %v", r.Typed.JSON, err)
		}
	}
	if _, err := c.Apply(t.Context(), key, client.MapOp{Remove: []string{"f_flag"}}, client.ApplyOptions{}); !errors.Is(err, client.ErrNotPresent) {
		t.Errorf("the removal of a missing field returned %v", err)
	}
	if _, err := c.Apply(t.Context(), key, client.MapOp{}, client.ApplyOptions{RequestID: first.RequestID}); !errors.Is(err, client.ErrRequestIDReused) {
		t.Errorf("a reused request id returned %v", err)
	}
	if _, err := c.GetTyped(t.Context(), client.Key{Type: "default", Bucket: "pages", Key: "plain"}, client.TypedGetOptions{}); !errors.Is(err, client.ErrWrongType) {
		t.Errorf("the read of a plain value returned %v", err)
	}
	monday, err := c.GetTyped(t.Context(), client.Key{Type: "hlls", Bucket: "visitors", Key: "monday"}, client.TypedGetOptions{IncludeSketch: true})
	if err != nil {
		t.Fatal(err)
	}
	week, err := c.Apply(t.Context(), client.Key{Type: "hlls", Bucket: "visitors", Key: "week"},
		client.SketchOp{Add: []string{"bert"}, Merge: monday.Sketch}, client.ApplyOptions{ReturnValue: true})
	if err != nil || string(week.JSON) != "2" {
		t.Errorf("the merge of a sketch returned %+v, %v", week, err)
	}
}
