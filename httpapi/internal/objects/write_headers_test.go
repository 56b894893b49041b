package objects_test

import (
	"strings"
	"testing"

	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
)

func TestPartialWriteIsRejected(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const key = "/buckets/b/keys/k"
	WantResponse(t, Do(a, "PUT", key, "0123456789", "Content-Type", "text/plain"), 204, "")
	for _, request := range []string{"PUT " + key, "POST " + key, "POST /buckets/b/keys", "PUT /riak/b/k", "PUT /buckets/b/props"} {
		method, path, _ := strings.Cut(request, " ")
		r := Do(a, method, path, `{"props":{}}`, "Content-Type", "application/json", "Content-Range", "bytes 5-16/17")
		if body := ReadText(t, r); r.StatusCode != 400 || !strings.Contains(body, "Content-Range") {
			t.Errorf("%s: got %d %q", request, r.StatusCode, body)
		}
	}
	WantResponse(t, Do(a, "GET", key, ""), 200, "0123456789")
}

func TestExpiryErrorNamesTheBounds(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	WantResponse(t, Do(a, "PUT", "/buckets/b/keys/k", "v", "Content-Type", "text/plain", web.ExpiresHeader, "+36500d"), 204, "")
	for expires, bound := range map[string]string{"+36501d": "+36500d", "+1us": "+1ms", "1969-12-31T00:00:00Z": "1970"} {
		r := Do(a, "PUT", "/buckets/b/keys/k", "v", "Content-Type", "text/plain", web.ExpiresHeader, expires)
		if body := ReadText(t, r); r.StatusCode != 400 || !strings.Contains(body, bound) {
			t.Errorf("%s: got %d %q, want 400 with %s", expires, r.StatusCode, body, bound)
		}
	}
}
