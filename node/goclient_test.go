package node_test

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

// This test runs the Go client against real nodes. It is not in package client, because "go mod tidy" in a module that
// imports the client downloads the dependencies of the client's tests too.
func TestGoClient(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		transport := env.HTTP.Transport.(*http.Transport).Clone()
		transport.DisableKeepAlives = false
		defer transport.CloseIdleConnections()
		// A read takes about 800 us here, so many reads are hedged.
		cfg := client.Config{HedgeAfter: 600 * time.Microsecond, HTTPClient: &http.Client{Transport: transport}}
		nodes := env.StartCluster(3)
		awaitProperties := func() { env.AwaitMetadata(nodes) }
		for _, m := range nodes {
			cfg.Endpoints = append(cfg.Endpoints, "http://"+m.Host())
		}
		c, err := client.New(cfg)
		must(t, "create the client", err)
		defer c.Close()
		_, err = c.Put(t.Context(), client.Key{Bucket: "ready", Key: "k"}, emptyValue, client.PutOptions{Quorum: client.Quorum{W: "all", PW: "all"}})
		must(t, "write to all nodes", err)
		for _, part := range []struct {
			name string
			run  func(t *testing.T, c *client.Client)
		}{
			{"cluster", checkClusterStatus},
			{"types and properties", func(t *testing.T, c *client.Client) { checkTypes(t, c, awaitProperties) }},
			{"conditions", func(t *testing.T, c *client.Client) { checkConditions(t, c, awaitProperties) }},
			{"create", checkCreate},
			{"updates", checkUpdates}, {"batches", checkBatches}, {"lists", checkLists}, {"expiry", checkExpiry},
		} {
			part.run(t, c)
			if t.Failed() {
				t.Fatalf("in %s", part.name)
			}
		}
	})
}

var emptyValue = client.Value{ContentType: "text/plain"}

func must(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}

func checkTypes(t *testing.T, c *client.Client, awaitProperties func()) {
	ctx, bucket := t.Context(), client.Bucket{Type: "carts", Name: "b"}
	_, err := c.TypeProperties(ctx, "carts")
	if e, ok := errors.AsType[*client.StatusError](err); !ok || e.Status != 404 {
		t.Errorf("a type that is not there: %v", err)
	}
	must(t, "make a type", c.SetTypeProperties(ctx, "carts", nil))
	awaitProperties()
	must(t, "change a type", c.SetTypeProperties(ctx, "carts", map[string]any{"w": 3, "resolve": "union"}))
	must(t, "change a bucket", c.SetProperties(ctx, bucket, map[string]any{"r": 1}))
	awaitProperties()
	for range 3 { // once per node
		types, err := c.Types(ctx)
		slices.Sort(types)
		if err != nil || !slices.Equal(types, []string{"carts", "default"}) {
			t.Errorf("types %q, %v", types, err)
		}
		p, err := c.Properties(ctx, bucket)
		if err != nil || p["w"] != 3.0 || p["r"] != 1.0 || p["resolve"] != "union" || p["allow_mult"] != true {
			t.Errorf("properties %v, %v", p, err)
		}
	}
	must(t, "reset a bucket", c.ResetProperties(ctx, bucket))
	if err := c.SetTypeProperties(ctx, "carts", map[string]any{"w": "foo"}); !errors.Is(err, client.ErrBadRequest) {
		t.Errorf("a bad value: %v", err)
	}
	if p, err := c.TypeProperties(ctx, "carts"); err != nil || p["w"] != 3.0 {
		t.Errorf("after a bad value: %v, %v", p, err)
	}
}

func checkConditions(t *testing.T, c *client.Client, awaitProperties func()) {
	ctx, k := t.Context(), client.Key{Bucket: "conditions", Key: "k"}
	for _, condition := range []client.Conditions{{IfNoneMatch: "*"}, {IfMatch: "*"}, {IfUnmodifiedSince: time.Now()}} {
		_, putErr := c.Put(ctx, k, emptyValue, client.PutOptions{Conditions: condition})
		_, deleteErr := c.Delete(ctx, k, client.DeleteOptions{Conditions: condition})
		if !errors.Is(putErr, client.ErrBadRequest) || !errors.Is(deleteErr, client.ErrBadRequest) {
			t.Errorf("%+v in an ordinary bucket: %v, and %v", condition, putErr, deleteErr)
		}
	}

	k.Type = "consistent"
	opts := client.PutOptions{Conditions: client.Conditions{IfNoneMatch: "*"}, IdempotencyKey: "first"}
	obj, err := c.Put(ctx, k, client.Value{Body: []byte("v")}, opts)
	must(t, "the first write", err)
	if obj.Receipt.Consistency != client.ConsistencyLinearizable {
		t.Errorf("receipt %v", obj.Receipt)
	}
	// The retry goes to the next node, which has not seen the first attempt.
	_, err = c.Put(ctx, k, client.Value{Body: []byte("v")}, opts)
	must(t, "the same write again", err)
	opts.IdempotencyKey = "another"
	if _, err := c.Put(ctx, k, emptyValue, opts); !errors.Is(err, client.ErrPrecondition) {
		t.Errorf("another write: %v", err)
	}
	got, err := c.Get(ctx, k, client.GetOptions{})
	must(t, "read", err)
	if got.Siblings || got.ETag == "" || got.ETag != got.Values[0].VTag {
		t.Errorf("got %+v", got)
	}
	if _, err := c.Get(ctx, k, client.GetOptions{Conditions: client.Conditions{IfNoneMatch: got.ETag}}); !errors.Is(err, client.ErrNotModified) {
		t.Errorf("a read of what is known: %v", err)
	}
	for range 2 {
		_, err := c.Delete(ctx, k, client.DeleteOptions{IdempotencyKey: "gone", Conditions: client.Conditions{IfMatch: got.ETag}})
		must(t, "delete", err)
	}
	must(t, "guard a bucket", c.SetProperties(ctx, client.Bucket{Name: "guarded"}, map[string]any{"require_context": true}))
	awaitProperties()
	k = client.Key{Bucket: "guarded", Key: "k"}
	_, err = c.Put(ctx, k, emptyValue, client.PutOptions{})
	must(t, "the first write of a key", err)
	if _, err := c.Put(ctx, k, emptyValue, client.PutOptions{}); !errors.Is(err, client.ErrContextRequired) {
		t.Errorf("a blind write: %v", err)
	}
}

func checkCreate(t *testing.T, c *client.Client) {
	ctx, bucket := t.Context(), client.Bucket{Name: "created"}
	for range 2 {
		k, obj, err := c.Create(ctx, bucket, client.Value{Body: []byte("v"), Meta: map[string]string{"a": "b"}}, client.PutOptions{IdempotencyKey: "once", ReturnBody: true})
		must(t, "create", err)
		if string(obj.Values[0].Body) != "v" || k.Bucket != "created" || k.Key == "" {
			t.Errorf("%v: %+v", k, obj)
		}
	}
	if n, err := c.Count(ctx, bucket, client.ListOptions{}); n != 1 || err != nil {
		t.Errorf("%d keys, %v", n, err)
	}
}

func checkUpdates(t *testing.T, c *client.Client) {
	ctx, k := t.Context(), client.Key{Bucket: "counters", Key: "visits"}
	add := func(siblings []client.Value) (client.Value, error) {
		return slices.MaxFunc(siblings, func(a, b client.Value) int { return bytes.Compare(a.Body, b.Body) }), nil
	}
	for n := range 12 {
		_, err := c.Update(ctx, k, func(v client.Value, exists bool) (client.Value, error) {
			if exists != (n > 0) || exists && string(v.Body) != fmt.Sprintf("%02d", n) {
				return v, fmt.Errorf("exists is %t, value %q", exists, v.Body)
			}
			return client.Value{ContentType: "text/plain", Body: fmt.Appendf(nil, "%02d", n+1)}, nil
		}, client.UpdateOptions{Merge: add})
		must(t, "update "+strconv.Itoa(n), err)
	}
	var wg sync.WaitGroup
	for i := range 6 {
		wg.Go(func() {
			_, err := c.Update(ctx, client.Key{Bucket: "sets", Key: "s"}, func(v client.Value, _ bool) (client.Value, error) {
				return client.Value{ContentType: "text/plain", Body: append(bytes.Clone(v.Body), byte('a'+i))}, nil
			}, client.UpdateOptions{Attempts: 100, Merge: func(siblings []client.Value) (client.Value, error) {
				var all []byte
				for _, v := range siblings {
					all = append(all, v.Body...)
				}
				slices.Sort(all)
				return client.Value{ContentType: "text/plain", Body: slices.Compact(all)}, nil
			}})
			if err != nil {
				t.Errorf("update of a set: %v", err)
			}
		})
	}
	wg.Wait()
	got, err := c.Get(ctx, client.Key{Bucket: "sets", Key: "s"}, client.GetOptions{})
	must(t, "read the set", err)
	var all strings.Builder
	for _, v := range got.Values {
		all.Write(v.Body)
	}
	for i := range 6 {
		if !strings.ContainsRune(all.String(), rune('a'+i)) {
			t.Errorf("%c is lost: %q", 'a'+i, all.String())
		}
	}
}

func checkBatches(t *testing.T, c *client.Client) {
	ctx, bucket := t.Context(), client.Bucket{Name: "batched"}
	value := client.Value{
		ContentType: "text/plain", Meta: map[string]string{"color": "red"}, Body: []byte("grün"),
		Extra: http.Header{"Link": {`</buckets/b/keys/x>; riaktag="next"`}, "X-Riak-Index-Age_int": {"7"}},
	}
	ops := []client.BatchOp{
		{Kind: client.BatchPut, Key: "a", Value: value}, {Kind: client.BatchPut, Key: "b", Value: client.Value{Body: []byte{0xff, 0}}},
		{Kind: client.BatchGet, Key: "a"}, {Kind: client.BatchGet, Key: "b"}, {Kind: client.BatchGet, Key: "missing"},
		{Kind: client.BatchDelete, Key: "b"}, {Kind: client.BatchGet, Key: "b"}, {Kind: client.BatchPut, Key: "a", Context: "damaged", Value: value},
	}
	got, err := c.BatchDo(ctx, bucket, ops, client.BatchOptions{Quorum: client.Quorum{W: "all"}})
	must(t, "batch", err)
	time.Sleep(time.Second) // Only then does a single read show the time of the write.
	alone, err := c.Get(ctx, bucket.Key("a"), client.GetOptions{})
	must(t, "get", err)
	if o := got[2].Object; o == nil || o.Context == "" || o.ETag != alone.ETag || fmt.Sprint(o.Values) != fmt.Sprint(alone.Values) || o.Receipt.N != 3 {
		t.Errorf("in the batch %+v (%v), alone %+v", o, got[2].Err, alone)
	}
	if o := got[3].Object; o == nil || !bytes.Equal(o.Values[0].Body, []byte{0xff, 0}) {
		t.Errorf("bytes: %+v, %v", o, got[3].Err)
	}
	if !errors.Is(got[4].Err, client.ErrNotFound) || got[5].Err != nil || !errors.Is(got[7].Err, client.ErrBadRequest) {
		t.Errorf("missing %v, delete %v, damaged context %v", got[4].Err, got[5].Err, got[7].Err)
	}
	if e, ok := errors.AsType[*client.NotFoundError](got[6].Err); !ok || !e.Deleted || e.Context == "" {
		t.Errorf("deleted: %v", got[6].Err)
	}
	// A put in a batch returns a context for the next write, as a get does.
	next, err := c.BatchDo(ctx, bucket, []client.BatchOp{{Kind: client.BatchPut, Key: "a", Context: got[0].Object.Context, Value: value}}, client.BatchOptions{})
	must(t, "put with context", err)
	if after, err := c.Get(ctx, bucket.Key("a"), client.GetOptions{}); err != nil || after.Siblings || next[0].Err != nil {
		t.Errorf("after a put with the context of a put: %+v, %v, %v", after, next[0].Err, err)
	}
}

func checkLists(t *testing.T, c *client.Client) {
	ctx, bucket := t.Context(), client.Bucket{Type: "carts", Name: "list/ed"}
	var ops []client.BatchOp
	var want []string
	for i := range 250 {
		want = append(want, fmt.Sprintf("k %03d", i))
		ops = append(ops, client.BatchOp{Kind: client.BatchPut, Key: want[i], Value: emptyValue})
	}
	_, err := c.BatchDo(ctx, bucket, ops, client.BatchOptions{})
	must(t, "fill the bucket", err)
	odd := "k\xff%41+/"
	_, err = c.Put(ctx, bucket.Key(odd), emptyValue, client.PutOptions{})
	must(t, "put an odd key", err)
	want = append(want, odd)
	keys, err := collect(c.Keys(ctx, bucket, client.ListOptions{}))
	must(t, "list", err)
	slices.Sort(keys)
	if !slices.Equal(keys, want) {
		t.Errorf("keys %q", keys)
	}
	keys, err = collect(c.Keys(ctx, bucket, client.ListOptions{Sorted: true, Prefix: "k 1", Start: "k 150"}))
	if err != nil || !slices.Equal(keys, want[150:200]) {
		t.Errorf("from k 150 %q, %v", keys, err)
	}
	keys, err = collect(c.Keys(ctx, bucket, client.ListOptions{Limit: 7, Start: "k 2"}))
	if err != nil || !slices.Equal(keys, want[200:207]) {
		t.Errorf("seven %q, %v", keys, err)
	}
	var paged []string
	for opts := (client.ListOptions{Limit: 100, Prefix: "k"}); ; {
		p, err := c.KeysPage(ctx, bucket, opts)
		must(t, "page", err)
		paged = append(paged, p.Names...)
		if opts.Continuation = p.Continuation; p.Continuation == "" {
			break
		}
	}
	if !slices.Equal(paged, want) {
		t.Errorf("pages %q", paged)
	}
	if n, err := c.Count(ctx, bucket, client.ListOptions{Prefix: "k 0"}); n != 100 || err != nil {
		t.Errorf("count %d, %v", n, err)
	}
	buckets, err := collect(c.Buckets(ctx, "carts", client.ListOptions{}))
	if err != nil || !slices.Equal(buckets, []string{"list/ed"}) {
		t.Errorf("buckets %q, %v", buckets, err)
	}
	if _, err := collect(c.Keys(ctx, client.Bucket{Type: "nope", Name: "b"}, client.ListOptions{})); err == nil {
		t.Error("a type that is not there was listed")
	}
}

func checkExpiry(t *testing.T, c *client.Client) {
	ctx, bucket := t.Context(), client.Bucket{Name: "sessions"}
	put, err := c.Put(ctx, bucket.Key("a"), client.Value{Body: []byte("v"), TTL: 2 * time.Second}, client.PutOptions{ReturnBody: true})
	must(t, "put", err)
	value := put.Values[0]
	if left := time.Until(value.Expires); left < time.Second || left > 2*time.Second {
		t.Fatalf("the value expires in %v", left)
	}
	put, err = c.Put(ctx, bucket.Key("a"), value, client.PutOptions{Context: put.Context, ReturnBody: true})
	must(t, "write back", err)
	if !put.Values[0].Expires.IsZero() {
		t.Error("a new write inherited the expiry of the value that it replaced")
	}
	value.ExpireAt = value.Expires
	ops := []client.BatchOp{{Kind: client.BatchPut, Key: "b", Value: value}, {Kind: client.BatchGet, Key: "b"}}
	got, err := c.BatchDo(ctx, bucket, ops, client.BatchOptions{})
	must(t, "batch", err)
	if o := got[1].Object; o == nil || !o.Values[0].Expires.Equal(value.Expires) {
		t.Errorf("the rewritten value is %+v (%v), and should expire at %v", o, got[1].Err, value.Expires)
	}
	time.Sleep(time.Until(value.Expires)) // simulated time
	_, err = c.Get(ctx, bucket.Key("b"), client.GetOptions{})
	if !errors.Is(err, client.ErrNotFound) || err.Error() != "client: sessions/b has expired" {
		t.Errorf("after the expiry: %v", err)
	}
}

// checkClusterStatus checks the client's types against the responses of real nodes.
func checkClusterStatus(t *testing.T, c *client.Client) {
	var v *client.Cluster
	dead := func(m client.Member) bool { return !m.Alive }
	for range 600 { // At first the nodes do not see each other as up.
		var err error
		v, err = c.Cluster(t.Context())
		must(t, "cluster", err)
		if !slices.ContainsFunc(v.Members, dead) {
			break
		}
		time.Sleep(100 * time.Millisecond)
	}
	if !v.Ready || v.ID == "" || v.RingVersion == 0 || v.Partitions != 16 || v.N != 3 || v.Durability != "fsync" || v.Cores == 0 || v.Verdict == nil || v.Verdict.Text == "" || len(v.Members) != 3 {
		t.Fatalf("%s", v.Raw)
	}
	for _, m := range v.Members {
		if m.Name == "" || m.UUID == "" || m.Status != "member" || dead(m) || m.Storage != "ok" || m.Calls != "ok" || m.HTTP == "" || m.Partitions != 16 || m.Share < 0.3 {
			t.Errorf("%+v", m)
		}
	}
	if len(v.Repair.Verified) != 2 || v.Repair.Verified[0].Partitions != 16 {
		t.Errorf("%+v", v.Repair)
	}
}

func collect(seq iter.Seq2[string, error]) (names []string, err error) {
	for name, err := range seq {
		if err != nil {
			return names, err
		}
		names = append(names, name)
	}
	return names, nil
}
