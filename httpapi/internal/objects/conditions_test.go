package objects_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// writeAfterNextRead makes another client overwrite the key immediately after the API's next read.
func writeAfterNextRead(c *Cluster, value string) {
	c.OnGet = func(r quorum.GetRequest) (quorum.GetResult, error) {
		c.OnGet = nil
		found := c.Records[r.Key.Name()]
		c.Records[r.Key.Name()] = found.Put(vclock.Write{Context: found.Object.Clock, Time: vclock.TimeOf(time.Now()),
			ContentType: "text/plain", Value: []byte(value)}, c.Actors)
		return quorum.GetResult{Object: found.Object, Receipt: c.Receipt(r.Options, 0)}, nil
	}
}

// A conditional write replaces the values that its condition was checked against. A value that is
// written after the check survives as a sibling.
func TestConditionalWriteReplacesCheckedVersion(t *testing.T) {
	type headers = []string
	for name, test := range map[string]struct {
		method string
		guard  func(etag, context, date string) headers
		alone  []string // the resulting values
		beside []string // the resulting values if another client writes "newer" after the check
	}{
		"put with an ETag": {"PUT", func(etag, _, _ string) headers { return headers{"If-Match", etag} },
			headers{"mine"}, headers{"mine", "newer"}},
		"put with an ETag with an Idempotency-Key": {"PUT", func(etag, _, _ string) headers { return headers{"If-Match", etag, "Idempotency-Key", "1"} },
			headers{"mine"}, headers{"mine", "newer"}},
		"put with If-Match *": {"PUT", func(string, string, string) headers { return headers{"If-Match", "*"} },
			headers{"mine"}, headers{"mine", "newer"}},
		"put with If-Not-Modified": {"PUT", func(_, context, _ string) headers { return headers{"X-Riak-If-Not-Modified", context} },
			headers{"mine"}, headers{"mine", "newer"}},
		"put with a date": {"PUT", func(_, _, date string) headers { return headers{"If-Unmodified-Since", date} },
			headers{"mine", "old"}, headers{"mine", "newer"}},
		"put with If-None-Match": {"PUT", func(string, string, string) headers { return headers{"If-None-Match", `"other"`} },
			headers{"mine", "old"}, headers{"mine", "newer"}},
		"delete with an ETag":    {"DELETE", func(etag, _, _ string) headers { return headers{"If-Match", etag} }, nil, headers{"newer"}},
		"delete with If-Match *": {"DELETE", func(string, string, string) headers { return headers{"If-Match", "*"} }, nil, headers{"newer"}},
		"delete with a date":     {"DELETE", func(_, _, date string) headers { return headers{"If-Unmodified-Since", date} }, nil, headers{"newer"}},
		"delete with If-None-Match": {"DELETE", func(string, string, string) headers { return headers{"If-None-Match", `"other"`} },
			nil, headers{"newer"}},
		"delete with an Idempotency-Key": {"DELETE", func(string, string, string) headers { return headers{"Idempotency-Key", "1"} }, nil, headers{"newer"}},
		"delete with a request id": {"DELETE", func(string, string, string) headers {
			return headers{"X-Cartwheel-Request-Id", strings.Repeat("1", 32)}
		}, nil, headers{"newer"}},
	} {
		t.Run(name, func(t *testing.T) {
			for _, raced := range []bool{false, true} {
				c := NewCluster(t)
				a := c.NewAPI(t)
				Put(t, a, KeyPath, "old")
				r := Do(a, "GET", KeyPath, "")
				wanted := test.alone
				if raced {
					wanted = test.beside
					writeAfterNextRead(c, "newer")
				}
				guard := test.guard(ETagOf(r), r.Header.Get("X-Riak-Vclock"), r.Header.Get("Last-Modified"))
				WantResponse(t, Do(a, test.method, KeyPath, "mine", append(guard, "Content-Type", "text/plain")...), 204, "")
				if got := liveValues(c, "k"); !slices.Equal(got, wanted) {
					t.Errorf("raced %v: %q, want %q", raced, got, wanted)
				}
			}
		})
	}
}

// liveValues returns the sorted values of a key, without tombstones.
func liveValues(c *Cluster, key string) (values []string) {
	for _, s := range c.Records[ring.Key{Bucket: "b", Key: key}.Name()].Object.Siblings {
		if !s.Deleted {
			values = append(values, string(s.Value))
		}
	}
	slices.Sort(values)
	return values
}

// If-Match with an ETag replaces that version even if the context is older. If-Match: * does not.
func TestIfMatchWithOlderContext(t *testing.T) {
	for guard, wanted := range map[string][]string{"tag": {"mine"}, "*": {"mine", "two"}} {
		c := NewCluster(t)
		a := c.NewAPI(t)
		Put(t, a, KeyPath, "one")
		older := Do(a, "GET", KeyPath, "").Header.Get("X-Riak-Vclock")
		Put(t, a, KeyPath, "two", "X-Riak-Vclock", older)
		if guard == "tag" {
			guard = ETagOf(Do(a, "GET", KeyPath, ""))
		}
		Put(t, a, KeyPath, "mine", "X-Riak-Vclock", older, "If-Match", guard)
		if got := liveValues(c, "k"); !slices.Equal(got, wanted) {
			t.Errorf("If-Match: %s: %q, want %q", guard, got, wanted)
		}
	}
}

// A write with If-None-Match: * replaces an existing tombstone.
func TestCreateReplacesTombstone(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	Put(t, a, KeyPath, "old")
	WantResponse(t, Do(a, "DELETE", KeyPath, ""), 204, "")
	Put(t, a, KeyPath, "new", "If-None-Match", "*")
	if o := c.Records[ring.Key{Bucket: "b", Key: "k"}.Name()].Object; len(o.Siblings) != 1 {
		t.Errorf("%+v", o.Siblings)
	}
}

// A retried delete never removes a newer value. This holds for every kind of request id, for single
// requests and batches, through the same or another node, and with last-write-wins.
func TestRepeatedDelete(t *testing.T) {
	const id = "00112233445566778899aabbccddeeff"
	alone := func(headers ...string) func(t *testing.T, a *API, context string) int {
		return func(_ *testing.T, a *API, context string) int {
			return Do(a, "DELETE", KeyPath, "", append(slices.Clip(headers), "X-Riak-Vclock", context)...).StatusCode
		}
	}
	batch := func(fields string, headers ...string) func(t *testing.T, a *API, context string) int {
		return func(t *testing.T, a *API, context string) int {
			line := `{"op":"delete","key":"k","context":"` + context + `"` + fields + "}\n"
			r := Do(a, "POST", "/buckets/b/batch", line, append(slices.Clip(headers), "Content-Type", "application/x-ndjson")...)
			if response := ReadText(t, r); !strings.Contains(response, `"status":204`) {
				t.Error(response)
			}
			return http.StatusNoContent
		}
	}
	for name, del := range map[string]func(*testing.T, *API, string) int{
		"id": alone("X-Cartwheel-Request-Id", id), "name": alone("Idempotency-Key", "1"),
		"guarded": alone("X-Cartwheel-Request-Id", id, "If-Match", "*"),
		"line":    batch(`,"request_id":"` + id + `"`), "line of a named batch": batch("", "Idempotency-Key", "1"),
	} {
		for _, lossy := range []string{"", "one value", "one value, with context"} {
			t.Run(name+" "+lossy, func(t *testing.T) {
				forEachRetryTarget(t, func(t *testing.T, c *Cluster, first, second *API) {
					if lossy != "" {
						WantResponse(t, Do(first, "PUT", "/buckets/b/props", `{"props":{"allow_mult":false}}`, "Content-Type", "application/json"), 204, "")
					}
					Put(t, first, KeyPath, "old")
					context := ""
					if lossy == "one value, with context" {
						context = Do(first, "GET", KeyPath, "").Header.Get("X-Riak-Vclock")
					}
					if status := del(t, first, context); status != 204 {
						t.Fatalf("the first try: %d", status)
					}
					Put(t, first, KeyPath, "new", "X-Riak-Vclock", Do(first, "GET", KeyPath, "").Header.Get("X-Riak-Vclock"))
					deletes := len(c.Deletes)
					if status := del(t, second, context); status != 204 || len(c.Deletes) > deletes {
						t.Errorf("the second try: %d, %d writes", status, len(c.Deletes)-deletes)
					}
					if got := liveValues(c, "k"); !slices.Equal(got, []string{"new"}) {
						t.Errorf("after the second try: %q", got)
					}
				})
			})
		}
	}
}
