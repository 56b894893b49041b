package httpapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestIdempotencyKeyForm(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	const form = "Idempotency-Key must be sent only once, and must be 1 to 255 bytes long\n"
	const both = "Idempotency-Key cannot be combined with X-Cartwheel-Request-Id; send only one of them\n"
	for _, test := range []struct {
		headers []string
		text    string
	}{
		{[]string{"Idempotency-Key", ""}, form},
		{[]string{"Idempotency-Key", strings.Repeat("x", 256)}, form},
		{[]string{"Idempotency-Key", "a", "Idempotency-Key", "b"}, form},
		{[]string{"Idempotency-Key", "a", "X-Cartwheel-Request-Id", strings.Repeat("1", 32)}, both},
		{[]string{"Idempotency-Key", "a", "X-Cartwheel-Request-Id", "nonsense"}, both},
	} {
		for method, path := range map[string]string{"PUT": keyPath, "POST": "/buckets/b/keys", "DELETE": keyPath} {
			wantResponse(t, do(a, method, path, "x", append(test.headers, "Content-Type", "a/b")...), 400, test.text)
		}
	}
	if len(c.gets)+len(c.puts)+len(c.deletes) > 0 {
		t.Error("a refused request was carried out")
	}
	put(t, a, keyPath, "x", "Idempotency-Key", strings.Repeat("\xff", 255))
}

// forEachRetryTarget runs test twice: with a retry that goes to the same node, and with a retry
// that goes to another node.
func forEachRetryTarget(t *testing.T, test func(t *testing.T, c *fakeCluster, first, second *API)) {
	t.Run("same node", func(t *testing.T) {
		c := newFakeCluster(t)
		a := c.newAPI(t)
		test(t, c, a, a)
	})
	t.Run("other node", func(t *testing.T) {
		c := newFakeCluster(t)
		test(t, c, c.newAPI(t), c.newAPI(t))
	})
}

// clockOf returns the formatted vector clock of a key, which changes whenever a dot is assigned.
func (c *fakeCluster) clockOf(key string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprint(c.records[ring.Key{Bucket: "b", Key: key}.Name()].Object.Clock)
}

// A retry gets the same response as the first attempt and assigns no dot, even if its conditions no
// longer hold.
func TestRetryAfterConditions(t *testing.T) {
	forEachRetryTarget(t, func(t *testing.T, c *fakeCluster, first, second *API) {
		create := []string{"If-None-Match", "*", "Idempotency-Key", "create"}
		put(t, first, keyPath, "one", create...)
		dots := c.clockOf("k")
		put(t, second, keyPath, "one", create...)
		wantResponse(t, do(second, "PUT", keyPath, "one", "Content-Type", "text/plain", "If-None-Match", "*", "Idempotency-Key", "another"), 412, "-")
		read := do(first, "GET", keyPath, "")
		if c.clockOf("k") != dots {
			t.Fatalf("the retry assigned a dot: %s, %s", dots, c.clockOf("k"))
		}
		change := []string{"If-Match", etagOf(read), "X-Riak-If-Not-Modified", read.Header.Get("X-Riak-Vclock"), "X-Riak-Vclock", read.Header.Get("X-Riak-Vclock"), "Idempotency-Key", "change"}
		put(t, first, keyPath, "two", change...)
		dots = c.clockOf("k")
		put(t, second, keyPath, "two", change...)
		if got := readValues(t, second, keyPath); c.clockOf("k") != dots || !slices.Equal(got, []string{"two"}) {
			t.Errorf("dots %s, then %s; values %q", dots, c.clockOf("k"), got)
		}
		r := wantResponse(t, do(second, "PUT", keyPath+"?returnbody=true", "two", append(change, "Content-Type", "text/plain")...), 200, "two")
		if r.Header.Get("X-Riak-Vclock") == "" {
			t.Error("no context")
		}
	})
}

func TestRetryOfDelete(t *testing.T) {
	for name, headers := range map[string][]string{"Idempotency-Key": nil, "X-Cartwheel-Request-Id": nil, "with If-Match": {"If-Match", "*"}} {
		id, value := "Idempotency-Key", "once"
		if name == "X-Cartwheel-Request-Id" {
			id, value = name, strings.Repeat("1", 32)
		}
		t.Run(name, func(t *testing.T) {
			forEachRetryTarget(t, func(t *testing.T, c *fakeCluster, first, second *API) {
				headers := append(headers, id, value)
				wantResponse(t, do(first, "DELETE", keyPath+"nothing", "", id, value), 404, "not found\n")
				put(t, first, keyPath, "x", "Idempotency-Key", value) // For a put, the same key identifies a different write.
				wantResponse(t, do(first, "DELETE", keyPath, "", headers...), 204, "")
				dots := c.clockOf("k")
				r := wantResponse(t, do(second, "DELETE", keyPath, "", headers...), 204, "")
				if r.Header.Get("X-Cartwheel-Receipt") == "" {
					t.Error("no receipt")
				}
				wantResponse(t, do(second, "DELETE", keyPath, ""), 404, "not found\n")
				if c.clockOf("k") != dots {
					t.Errorf("the retry assigned a dot: %s, %s", dots, c.clockOf("k"))
				}
				wantResponse(t, do(second, "DELETE", keyPath, "", "Idempotency-Key", "other"), 404, "not found\n")
			})
		})
	}
}

// Every retry of a POST gets the same generated key.
func TestRetryWithGeneratedKey(t *testing.T) {
	forEachRetryTarget(t, func(t *testing.T, c *fakeCluster, first, second *API) {
		post := func(a *API, name string) string {
			r := wantResponse(t, do(a, "POST", "/buckets/b/keys", "v", "Content-Type", "text/plain", "Idempotency-Key", name), 201, "")
			return r.Header.Get("Location")
		}
		place := post(first, "order-17")
		if again := post(second, "order-17"); again != place {
			t.Fatalf("at %s, then at %s", place, again)
		}
		if post(second, "order-18") == place {
			t.Error("two names have one key")
		}
		key := strings.TrimPrefix(place, "/buckets/b/keys/")
		// This also holds after the object has been changed or deleted.
		context := do(first, "GET", place, "").Header.Get("X-Riak-Vclock")
		put(t, first, place, "changed", "X-Riak-Vclock", context)
		dots := c.clockOf(key)
		post(second, "order-17")
		wantResponse(t, do(second, "POST", "/buckets/b/keys?returnbody=true", "v", "Content-Type", "text/plain", "Idempotency-Key", "order-17"), 201, "changed")
		if c.clockOf(key) != dots {
			t.Error("the retry assigned a dot after a change")
		}
		wantResponse(t, do(first, "DELETE", place, ""), 204, "")
		dots = c.clockOf(key)
		if post(second, "order-17") != place || c.clockOf(key) != dots {
			t.Error("the retry assigned a dot after a delete")
		}
		if post(c.newAPI(t), "order-17") != place || c.clockOf(key) != dots {
			t.Error("a third node assigned a dot after a delete")
		}
	})
}

// A retry neither restores a replaced value nor deletes a newer one.
func TestRetryAfterChange(t *testing.T) {
	forEachRetryTarget(t, func(t *testing.T, c *fakeCluster, first, second *API) {
		change := func(value string) {
			put(t, first, keyPath, value, "X-Riak-Vclock", do(first, "GET", keyPath, "").Header.Get("X-Riak-Vclock"))
		}
		one := []string{"Content-Type", "text/plain", "If-None-Match", "*", "Idempotency-Key", "1"}
		wantResponse(t, do(first, "PUT", keyPath, "one", one...), 204, "")
		change("two")
		dots := c.clockOf("k")
		if r := wantResponse(t, do(second, "PUT", keyPath, "one", one...), 204, ""); r.Header.Get("X-Cartwheel-Receipt") == "" {
			t.Error("no receipt")
		}
		wantResponse(t, do(second, "PUT", keyPath+"?returnbody=true", "one", one...), 200, "two")
		// A 204 would claim that this value is stored.
		wantResponse(t, do(second, "PUT", keyPath, "another", one...), 422, web.RequestIDReused)
		line := readText(t, do(second, "POST", "/buckets/b/batch", `{"op":"put","key":"k","value":"another"}`, "Content-Type", "application/x-ndjson", "Idempotency-Key", "1"))
		if !strings.Contains(line, `"status":422`) {
			t.Errorf("a line of a batch: %s", line)
		}
		// A DELETE with the same key is a different write.
		wantResponse(t, do(first, "DELETE", keyPath, "", "Idempotency-Key", "1"), 204, "")
		deleted := c.clockOf("k")
		change("three")
		wantResponse(t, do(second, "DELETE", keyPath, "", "Idempotency-Key", "1"), 204, "")
		wantResponse(t, do(second, "GET", keyPath, ""), 200, "three")
		if dots == deleted || len(c.puts) != 4 {
			t.Errorf("%d writes", len(c.puts))
		}
	})
}

// If the first attempt was stored but missed its quorum, the retry is sent to the replicas again so
// that it can reach the quorum.
func TestRetryAfterError(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	short := &quorum.UnsatisfiedError{Level: "W", Got: 1, Want: 2, Written: true}
	c.put = func(r quorum.PutRequest) (quorum.PutResult, error) {
		key := r.Key.Name()
		if !c.records[key].Object.HasRequest(r.RequestID) {
			c.records[key] = c.records[key].Put(vclock.Write{RequestID: r.RequestID, Deleted: r.Deleted, Value: r.Value, ContentType: r.ContentType, Context: r.Context}, c.ids)
		}
		return quorum.PutResult{}, short
	}
	for i, headers := range [][]string{{}, {"If-None-Match", "*"}} {
		path := keyPath + fmt.Sprint(i)
		headers = append(headers, "Content-Type", "text/plain", "Idempotency-Key", "1")
		wantResponse(t, do(a, "PUT", path, "x", headers...), 503, "-")
		dots := c.clockOf("k" + fmt.Sprint(i))
		wantResponse(t, do(a, "PUT", path, "x", headers...), 503, "-")
		if len(c.puts) != 2*i+2 || dots != c.clockOf("k"+fmt.Sprint(i)) {
			t.Errorf("%d writes", len(c.puts))
		}
	}
	before := len(c.puts)
	wantResponse(t, do(a, "DELETE", keyPath+"0", "", "Idempotency-Key", "1"), 503, "-")
	wantResponse(t, do(a, "DELETE", keyPath+"0", "", "Idempotency-Key", "1"), 503, "-")
	if len(c.puts) != before+2 || !c.puts[before+1].Deleted || c.puts[before+1].Context != nil {
		t.Errorf("the second delete: %+v", c.puts[before:])
	}
	c.put = nil
	wantResponse(t, do(a, "DELETE", keyPath+"0", "", "Idempotency-Key", "1"), 204, "")
	put(t, a, keyPath+"1", "x", "Idempotency-Key", "1")
}

// FuzzIdempotencyKey checks that any Idempotency-Key is either rejected or makes two attempts store
// one value.
func FuzzIdempotencyKey(f *testing.F) {
	f.Add("k", "order-17")
	f.Add("", strings.Repeat("x", 256))
	f.Fuzz(func(t *testing.T, key, name string) {
		c := newFakeCluster(t)
		path := "/buckets/b/keys"
		if key != "" {
			path += "/" + web.EncodeSegment(key)
		}
		first := do(c.newAPI(t), "POST", path, "x", "Content-Type", "a/b", "Idempotency-Key", name)
		second := do(c.newAPI(t), "POST", path, "x", "Content-Type", "a/b", "Idempotency-Key", name)
		if first.StatusCode != second.StatusCode || first.Header.Get("Location") != second.Header.Get("Location") {
			t.Fatalf("%q %q: %d at %s, then %d at %s", key, name, first.StatusCode, first.Header.Get("Location"), second.StatusCode, second.Header.Get("Location"))
		}
		stored := 0
		for _, r := range c.records {
			stored += len(r.Object.Siblings)
		}
		if good := first.StatusCode/100 == 2; stored > 1 || good != (stored == 1) {
			t.Fatalf("%q %q: %d, %d values", key, name, first.StatusCode, stored)
		}
	})
}
