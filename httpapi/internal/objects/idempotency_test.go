package objects_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestIdempotencyKeyForm(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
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
		for method, path := range map[string]string{"PUT": KeyPath, "POST": "/buckets/b/keys", "DELETE": KeyPath} {
			WantResponse(t, Do(a, method, path, "x", append(test.headers, "Content-Type", "a/b")...), 400, test.text)
		}
	}
	if len(c.Gets)+len(c.Puts)+len(c.Deletes) > 0 {
		t.Error("a refused request was carried out")
	}
	Put(t, a, KeyPath, "x", "Idempotency-Key", strings.Repeat("\xff", 255))
}

// forEachRetryTarget runs test twice: with a retry that goes to the same node, and with a retry
// that goes to another node.
func forEachRetryTarget(t *testing.T, test func(t *testing.T, c *Cluster, first, second *API)) {
	t.Run("same node", func(t *testing.T) {
		c := NewCluster(t)
		a := c.NewAPI(t)
		test(t, c, a, a)
	})
	t.Run("other node", func(t *testing.T) {
		c := NewCluster(t)
		test(t, c, c.NewAPI(t), c.NewAPI(t))
	})
}

// clockOf returns the formatted vector clock of a key, which changes whenever a dot is assigned.
func clockOf(c *Cluster, key string) string {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return fmt.Sprint(c.Records[ring.Key{Bucket: "b", Key: key}.Name()].Object.Clock)
}

// A retry gets the same response as the first attempt and assigns no dot, even if its conditions no
// longer hold.
func TestRetryAfterConditions(t *testing.T) {
	forEachRetryTarget(t, func(t *testing.T, c *Cluster, first, second *API) {
		create := []string{"If-None-Match", "*", "Idempotency-Key", "create"}
		Put(t, first, KeyPath, "one", create...)
		dots := clockOf(c, "k")
		Put(t, second, KeyPath, "one", create...)
		WantResponse(t, Do(second, "PUT", KeyPath, "one", "Content-Type", "text/plain", "If-None-Match", "*", "Idempotency-Key", "another"), 412, "-")
		read := Do(first, "GET", KeyPath, "")
		if clockOf(c, "k") != dots {
			t.Fatalf("the retry assigned a dot: %s, %s", dots, clockOf(c, "k"))
		}
		change := []string{"If-Match", ETagOf(read), "X-Riak-If-Not-Modified", read.Header.Get("X-Riak-Vclock"), "X-Riak-Vclock", read.Header.Get("X-Riak-Vclock"), "Idempotency-Key", "change"}
		Put(t, first, KeyPath, "two", change...)
		dots = clockOf(c, "k")
		Put(t, second, KeyPath, "two", change...)
		if got := readValues(t, second, KeyPath); clockOf(c, "k") != dots || !slices.Equal(got, []string{"two"}) {
			t.Errorf("dots %s, then %s; values %q", dots, clockOf(c, "k"), got)
		}
		r := WantResponse(t, Do(second, "PUT", KeyPath+"?returnbody=true", "two", append(change, "Content-Type", "text/plain")...), 200, "two")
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
			forEachRetryTarget(t, func(t *testing.T, c *Cluster, first, second *API) {
				headers := append(headers, id, value)
				WantResponse(t, Do(first, "DELETE", KeyPath+"nothing", "", id, value), 404, "not found\n")
				Put(t, first, KeyPath, "x", "Idempotency-Key", value) // For a put, the same key identifies a different write.
				WantResponse(t, Do(first, "DELETE", KeyPath, "", headers...), 204, "")
				dots := clockOf(c, "k")
				r := WantResponse(t, Do(second, "DELETE", KeyPath, "", headers...), 204, "")
				if r.Header.Get("X-Cartwheel-Receipt") == "" {
					t.Error("no receipt")
				}
				WantResponse(t, Do(second, "DELETE", KeyPath, ""), 404, "not found\n")
				if clockOf(c, "k") != dots {
					t.Errorf("the retry assigned a dot: %s, %s", dots, clockOf(c, "k"))
				}
				WantResponse(t, Do(second, "DELETE", KeyPath, "", "Idempotency-Key", "other"), 404, "not found\n")
			})
		})
	}
}

// Every retry of a POST gets the same generated key.
func TestRetryWithGeneratedKey(t *testing.T) {
	forEachRetryTarget(t, func(t *testing.T, c *Cluster, first, second *API) {
		post := func(a *API, name string) string {
			r := WantResponse(t, Do(a, "POST", "/buckets/b/keys", "v", "Content-Type", "text/plain", "Idempotency-Key", name), 201, "")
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
		context := Do(first, "GET", place, "").Header.Get("X-Riak-Vclock")
		Put(t, first, place, "changed", "X-Riak-Vclock", context)
		dots := clockOf(c, key)
		post(second, "order-17")
		WantResponse(t, Do(second, "POST", "/buckets/b/keys?returnbody=true", "v", "Content-Type", "text/plain", "Idempotency-Key", "order-17"), 201, "changed")
		if clockOf(c, key) != dots {
			t.Error("the retry assigned a dot after a change")
		}
		WantResponse(t, Do(first, "DELETE", place, ""), 204, "")
		dots = clockOf(c, key)
		if post(second, "order-17") != place || clockOf(c, key) != dots {
			t.Error("the retry assigned a dot after a delete")
		}
		if post(c.NewAPI(t), "order-17") != place || clockOf(c, key) != dots {
			t.Error("a third node assigned a dot after a delete")
		}
	})
}

// A retry neither restores a replaced value nor deletes a newer one.
func TestRetryAfterChange(t *testing.T) {
	forEachRetryTarget(t, func(t *testing.T, c *Cluster, first, second *API) {
		change := func(value string) {
			Put(t, first, KeyPath, value, "X-Riak-Vclock", Do(first, "GET", KeyPath, "").Header.Get("X-Riak-Vclock"))
		}
		one := []string{"Content-Type", "text/plain", "If-None-Match", "*", "Idempotency-Key", "1"}
		WantResponse(t, Do(first, "PUT", KeyPath, "one", one...), 204, "")
		change("two")
		dots := clockOf(c, "k")
		if r := WantResponse(t, Do(second, "PUT", KeyPath, "one", one...), 204, ""); r.Header.Get("X-Cartwheel-Receipt") == "" {
			t.Error("no receipt")
		}
		WantResponse(t, Do(second, "PUT", KeyPath+"?returnbody=true", "one", one...), 200, "two")
		// A 204 would claim that this value is stored.
		WantResponse(t, Do(second, "PUT", KeyPath, "another", one...), 422, web.RequestIDReused)
		line := ReadText(t, Do(second, "POST", "/buckets/b/batch", `{"op":"put","key":"k","value":"another"}`, "Content-Type", "application/x-ndjson", "Idempotency-Key", "1"))
		if !strings.Contains(line, `"status":422`) {
			t.Errorf("a line of a batch: %s", line)
		}
		// A DELETE with the same key is a different write.
		WantResponse(t, Do(first, "DELETE", KeyPath, "", "Idempotency-Key", "1"), 204, "")
		deleted := clockOf(c, "k")
		change("three")
		WantResponse(t, Do(second, "DELETE", KeyPath, "", "Idempotency-Key", "1"), 204, "")
		WantResponse(t, Do(second, "GET", KeyPath, ""), 200, "three")
		if dots == deleted || len(c.Puts) != 4 {
			t.Errorf("%d writes", len(c.Puts))
		}
	})
}

// If the first attempt was stored but missed its quorum, the retry is sent to the replicas again so
// that it can reach the quorum.
func TestRetryAfterError(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	short := &quorum.UnsatisfiedError{Level: "W", Got: 1, Want: 2, Written: true}
	c.OnPut = func(r quorum.PutRequest) (quorum.PutResult, error) {
		key := r.Key.Name()
		if !c.Records[key].Object.HasRequest(r.RequestID) {
			c.Records[key] = c.Records[key].Put(vclock.Write{RequestID: r.RequestID, Deleted: r.Deleted, Value: r.Value, ContentType: r.ContentType, Context: r.Context}, c.Actors)
		}
		return quorum.PutResult{}, short
	}
	for i, headers := range [][]string{{}, {"If-None-Match", "*"}} {
		path := KeyPath + fmt.Sprint(i)
		headers = append(headers, "Content-Type", "text/plain", "Idempotency-Key", "1")
		WantResponse(t, Do(a, "PUT", path, "x", headers...), 503, "-")
		dots := clockOf(c, "k"+fmt.Sprint(i))
		WantResponse(t, Do(a, "PUT", path, "x", headers...), 503, "-")
		if len(c.Puts) != 2*i+2 || dots != clockOf(c, "k"+fmt.Sprint(i)) {
			t.Errorf("%d writes", len(c.Puts))
		}
	}
	before := len(c.Puts)
	WantResponse(t, Do(a, "DELETE", KeyPath+"0", "", "Idempotency-Key", "1"), 503, "-")
	WantResponse(t, Do(a, "DELETE", KeyPath+"0", "", "Idempotency-Key", "1"), 503, "-")
	if len(c.Puts) != before+2 || !c.Puts[before+1].Deleted || c.Puts[before+1].Context != nil {
		t.Errorf("the second delete: %+v", c.Puts[before:])
	}
	c.OnPut = nil
	WantResponse(t, Do(a, "DELETE", KeyPath+"0", "", "Idempotency-Key", "1"), 204, "")
	Put(t, a, KeyPath+"1", "x", "Idempotency-Key", "1")
}

// FuzzIdempotencyKey checks that any Idempotency-Key is either rejected or makes two attempts store
// one value.
func FuzzIdempotencyKey(f *testing.F) {
	f.Add("k", "order-17")
	f.Add("", strings.Repeat("x", 256))
	f.Fuzz(func(t *testing.T, key, name string) {
		c := NewCluster(t)
		path := "/buckets/b/keys"
		if key != "" {
			path += "/" + web.EncodeSegment(key)
		}
		first := Do(c.NewAPI(t), "POST", path, "x", "Content-Type", "a/b", "Idempotency-Key", name)
		second := Do(c.NewAPI(t), "POST", path, "x", "Content-Type", "a/b", "Idempotency-Key", name)
		if first.StatusCode != second.StatusCode || first.Header.Get("Location") != second.Header.Get("Location") {
			t.Fatalf("%q %q: %d at %s, then %d at %s", key, name, first.StatusCode, first.Header.Get("Location"), second.StatusCode, second.Header.Get("Location"))
		}
		stored := 0
		for _, r := range c.Records {
			stored += len(r.Object.Siblings)
		}
		if good := first.StatusCode/100 == 2; stored > 1 || good != (stored == 1) {
			t.Fatalf("%q %q: %d, %d values", key, name, first.StatusCode, stored)
		}
	})
}
