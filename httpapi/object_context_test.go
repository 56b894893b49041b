package httpapi

import (
	"slices"
	"strings"
	"testing"

	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestContextsAreBoundToTheirKey(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	put(t, a, keyPath, "a")
	put(t, a, "/buckets/b/keys/other", "b")
	context := do(a, "GET", keyPath, "").Header.Get("X-Riak-Vclock")
	const foreign = "X-Riak-Vclock belongs to another key or another cluster; read this key and use the X-Riak-Vclock from that response\n"
	const damaged = "X-Riak-Vclock is corrupt; send the header exactly as a read returned it\n"
	for path, contexts := range map[string]map[string]string{
		"/buckets/b/keys/other":          {context: foreign},
		"/buckets/other/keys/k":          {context: foreign},
		keyPath:                          {"zzzz": damaged, "!not base64!": damaged, "AAAAAAAAAAAAAAAAAAAAAAAA": damaged, context + "A": damaged, context[1:]: damaged, " ": "-"},
		"/types/default" + keyPath + "2": {context: foreign},
	} {
		for sent, message := range contexts {
			if message == "-" {
				continue
			}
			before := len(c.puts)
			wantResponse(t, do(a, "PUT", path, "x", "Content-Type", "text/plain", "X-Riak-Vclock", sent), 400, message)
			wantResponse(t, do(a, "DELETE", path, "", "X-Riak-Vclock", sent), 400, message)
			if len(c.puts) != before {
				t.Fatal("something was written")
			}
		}
	}
	put(t, a, "/types/default"+keyPath, "c", "X-Riak-Vclock", context)
	if got := readValues(t, a, keyPath); !slices.Equal(got, []string{"c"}) {
		t.Errorf("got %q", got)
	}
}

func TestContextsStayValidWithinRealm(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	put(t, a, keyPath, "a")
	context := do(a, "GET", keyPath, "").Header.Get("X-Riak-Vclock")
	doc := c.ring.Document()
	doc.Cluster, doc.Realm = "00000000-0000-4000-8000-0000000000ff", doc.Cluster
	var err error
	if c.ring, err = ring.New(doc); err != nil {
		t.Fatal(err)
	}
	put(t, a, keyPath, "b", "X-Riak-Vclock", context)
	if got := readValues(t, a, keyPath); !slices.Equal(got, []string{"b"}) {
		t.Errorf("got %q", got)
	}
}

// FuzzContext checks that any context is either passed on unchanged or rejected.
func FuzzContext(f *testing.F) {
	f.Add("zzzz")
	f.Add(vclock.EncodeContext(nil, ring.Hash(clusterUUID, ring.Key{Bucket: "b", Key: "k"}.Name())))
	f.Add(vclock.EncodeContext(vclock.Clock{{Actor: vclock.Actor{Run: 7, Epoch: 1}, Counter: 3}}, 1))
	f.Fuzz(func(t *testing.T, context string) {
		c := newFakeCluster(t)
		r := do(c.newAPI(t), "PUT", keyPath, "x", "Content-Type", "text/plain", "X-Riak-Vclock", context)
		switch {
		case r.StatusCode == 204 && len(c.puts) == 1:
			bind := ring.Hash(clusterUUID, c.puts[0].Key.Name())
			if again := vclock.EncodeContext(c.puts[0].Context, bind); context != "" && vclock.PlainContext(again) != vclock.PlainContext(context) {
				t.Fatalf("%q was taken as %q", context, again)
			}
		case r.StatusCode == 400 && len(c.puts) == 0:
		default:
			t.Fatalf("%q: status %d, %d writes", context, r.StatusCode, len(c.puts))
		}
	})
}

func TestRequestID(t *testing.T) {
	c := newFakeCluster(t)
	a := c.newAPI(t)
	const id = "00112233445566778899aabbccddeeFF"
	put(t, a, keyPath, "x", "X-Cartwheel-Request-Id", id)
	put(t, a, keyPath, "x", "X-Cartwheel-Request-Id", id) // a retry
	if got := readValues(t, a, keyPath); !slices.Equal(got, []string{"x"}) {
		t.Errorf("the retry made a sibling: %q", got)
	}
	put(t, a, keyPath, "y")
	put(t, a, keyPath, "z")
	if c.puts[2].RequestID != (vclock.RequestID{}) {
		t.Errorf("a write without a request id has the id %v", c.puts[2].RequestID)
	}
	for _, bad := range []string{"1", id[1:], id + "0", "x" + id[1:], strings.Repeat("0", 32)} {
		const message = "X-Cartwheel-Request-Id must be 32 hexadecimal digits, not all of them zero\n"
		wantResponse(t, do(a, "PUT", keyPath, "x", "Content-Type", "text/plain", "X-Cartwheel-Request-Id", bad), 400, message)
		wantResponse(t, do(a, "DELETE", keyPath, "", "X-Cartwheel-Request-Id", bad), 400, message)
	}
	if len(c.puts) != 4 {
		t.Error("a refused request was written")
	}
	// A put and a delete with the same request id are different writes.
	wantResponse(t, do(a, "DELETE", keyPath, "", "X-Cartwheel-Request-Id", id), 204, "-")
	wantResponse(t, do(a, "GET", keyPath, ""), 404, "-")
	if c.deletes[0].RequestID == c.puts[0].RequestID {
		t.Error("the delete has the id of the put")
	}
}
