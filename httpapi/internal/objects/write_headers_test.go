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

func TestRequestIDMayBeAUUID(t *testing.T) {
	const uuid = "123e4567-e89b-12d3-A456-426614174000"
	c := NewCluster(t)
	a := c.NewAPI(t)
	for _, id := range []string{uuid, strings.ReplaceAll(uuid, "-", "")} {
		Put(t, a, KeyPath, "v", "X-Cartwheel-Request-Id", id)
	}
	line := `{"op":"put","key":"k","value":"v","content_type":"text/plain","request_id":"` + uuid + `"}`
	WantMatch(t, Do(a, "POST", "/v1/buckets/b/batch", line), 200, `(?s).*"status":204.*`)
	for _, id := range []string{"123e456-7e89b-12d3-a456-426614174000", uuid[:35] + "-", uuid + "0", "00000000-0000-0000-0000-000000000000"} {
		WantResponse(t, Do(a, "PUT", "/v1"+KeyPath, "v", "X-Cartwheel-Request-Id", id), 400, "-")
	}
	if len(c.Puts) != 3 || c.Puts[0].RequestID != c.Puts[1].RequestID || c.Puts[0].RequestID != c.Puts[2].RequestID {
		t.Errorf("the writes do not share one id: %+v", c.Puts)
	}
}
