package objects_test

import (
	"slices"
	"strings"
	"testing"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/fakecluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestContextsAreBoundToTheirKey(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, KeyPath, "a")
	Put(t, a, "/buckets/b/keys/other", "b")
	context := Do(a, "GET", KeyPath, "").Header.Get("X-Riak-Vclock")
	const foreign = "X-Riak-Vclock belongs to another key or another cluster; read this key and use the X-Riak-Vclock from that response\n"
	const damaged = "X-Riak-Vclock is corrupt; send the header exactly as a read returned it\n"
	for path, contexts := range map[string]map[string]string{
		"/buckets/b/keys/other":          {context: foreign},
		"/buckets/other/keys/k":          {context: foreign},
		KeyPath:                          {"zzzz": damaged, "!not base64!": damaged, "AAAAAAAAAAAAAAAAAAAAAAAA": damaged, context + "A": damaged, context[1:]: damaged, " ": "-"},
		"/types/default" + KeyPath + "2": {context: foreign},
	} {
		for sent, message := range contexts {
			if message == "-" {
				continue
			}
			before := len(c.Puts)
			WantResponse(t, Do(a, "PUT", path, "x", "Content-Type", "text/plain", "X-Riak-Vclock", sent), 400, message)
			WantResponse(t, Do(a, "DELETE", path, "", "X-Riak-Vclock", sent), 400, message)
			if len(c.Puts) != before {
				t.Fatal("something was written")
			}
		}
	}
	Put(t, a, "/types/default"+KeyPath, "c", "X-Riak-Vclock", context)
	if got := readValues(t, a, KeyPath); !slices.Equal(got, []string{"c"}) {
		t.Errorf("got %q", got)
	}
}

func TestContextsStayValidWithinRealm(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, KeyPath, "a")
	context := Do(a, "GET", KeyPath, "").Header.Get("X-Riak-Vclock")
	doc := c.CurrentRing.Document()
	doc.Cluster, doc.Realm = "00000000-0000-4000-8000-0000000000ff", doc.Cluster
	var err error
	if c.CurrentRing, err = ring.New(doc); err != nil {
		t.Fatal(err)
	}
	Put(t, a, KeyPath, "b", "X-Riak-Vclock", context)
	if got := readValues(t, a, KeyPath); !slices.Equal(got, []string{"b"}) {
		t.Errorf("got %q", got)
	}
}

// FuzzContext checks that any context is either passed on unchanged or rejected.
func FuzzContext(f *testing.F) {
	f.Add("zzzz")
	f.Add(vclock.EncodeContext(nil, ring.Hash(fakecluster.UUID, ring.Key{Bucket: "b", Key: "k"}.Name())))
	f.Add(vclock.EncodeContext(vclock.Clock{{Actor: vclock.Actor{Run: 7, Epoch: 1}, Counter: 3}}, 1))
	f.Fuzz(func(t *testing.T, context string) {
		c := NewCluster(t)
		r := Do(c.NewAPI(t), "PUT", KeyPath, "x", "Content-Type", "text/plain", "X-Riak-Vclock", context)
		switch {
		case r.StatusCode == 204 && len(c.Puts) == 1:
			bind := ring.Hash(fakecluster.UUID, c.Puts[0].Key.Name())
			if again := vclock.EncodeContext(c.Puts[0].Context, bind); context != "" && vclock.PlainContext(again) != vclock.PlainContext(context) {
				t.Fatalf("%q was taken as %q", context, again)
			}
		case r.StatusCode == 400 && len(c.Puts) == 0:
		default:
			t.Fatalf("%q: status %d, %d writes", context, r.StatusCode, len(c.Puts))
		}
	})
}

func TestRequestID(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const id = "00112233445566778899aabbccddeeFF"
	Put(t, a, KeyPath, "x", "X-Cartwheel-Request-Id", id)
	Put(t, a, KeyPath, "x", "X-Cartwheel-Request-Id", id) // a retry
	if got := readValues(t, a, KeyPath); !slices.Equal(got, []string{"x"}) {
		t.Errorf("the retry made a sibling: %q", got)
	}
	Put(t, a, KeyPath, "y")
	Put(t, a, KeyPath, "z")
	if c.Puts[2].RequestID != (vclock.RequestID{}) {
		t.Errorf("a write without a request id has the id %v", c.Puts[2].RequestID)
	}
	for _, bad := range []string{"1", id[1:], id + "0", "x" + id[1:], strings.Repeat("0", 32)} {
		const message = "X-Cartwheel-Request-Id must be 32 hexadecimal digits, not all of them zero, or a UUID\n"
		WantResponse(t, Do(a, "PUT", KeyPath, "x", "Content-Type", "text/plain", "X-Cartwheel-Request-Id", bad), 400, message)
		WantResponse(t, Do(a, "DELETE", KeyPath, "", "X-Cartwheel-Request-Id", bad), 400, message)
	}
	if len(c.Puts) != 4 {
		t.Error("a refused request was written")
	}
	// A put and a delete with the same request id are different writes.
	WantResponse(t, Do(a, "DELETE", KeyPath, "", "X-Cartwheel-Request-Id", id), 204, "-")
	WantResponse(t, Do(a, "GET", KeyPath, ""), 404, "-")
	if c.Deletes[0].RequestID == c.Puts[0].RequestID {
		t.Error("the delete has the id of the put")
	}
}
