package httpapi_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/httpapi"
	"cartwheel/internal/server/httpserver"
	. "cartwheel/internal/testkit/apitest"
)

// The guard rejects a request on every route before anything else happens, in the route's error
// format.
func TestGuardAppliesToEveryRoute(t *testing.T) { inBothAPIs(t, testGuardAppliesToEveryRoute) }

func testGuardAppliesToEveryRoute(t *testing.T, prefix string) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Guard = httpserver.Guard{Loopback: true} })
	for path := range a.Router.Routes() {
		path = prefix + strings.NewReplacer("{type}", "default", "{bucket}", "b", "{key}", "k").Replace(path)
		for _, method := range []string{"GET", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"} {
			r := Do(a, method, path, "x", "Content-Type", "text/plain") // the host is example.com
			if r.StatusCode != 421 || !strings.Contains(ReadText(t, r), "--allow-host example.com") {
				t.Errorf("%s %s: %d", method, path, r.StatusCode)
			}
		}
	}
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Guard = httpserver.Guard{} })
	if r := Do(a, "POST", KeyPath, "x", "Content-Type", "text/plain", "Origin", "http://foreign.example"); r.StatusCode != 403 ||
		r.Header.Get("Content-Type") != "text/plain" {
		t.Errorf("a value of a foreign page: %d %v", r.StatusCode, r.Header)
	}
	if r := Do(a, "POST", "/buckets/b/batch", "x", "Content-Type", "text/plain", "Origin", "http://foreign.example"); r.StatusCode != 403 ||
		r.Header.Get("Content-Type") != "application/json" {
		t.Errorf("a batch of a foreign page: %d %v", r.StatusCode, r.Header)
	}
	if len(c.Puts)+len(c.Gets) > 0 {
		t.Error("a refused request reached the coordinator")
	}
}

// Every response that a browser could display has the sandbox policy: values, siblings, lists and
// errors.
func TestResponsesHaveSandboxPolicy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		a := c.NewAPI(t)
		const page = "<script>alert(1)</script>"
		html := []string{"Content-Type", "text/html"}
		WantResponse(t, Do(a, "PUT", "/buckets/b/keys/one", page, html...), 204, "")
		for range 2 {
			WantResponse(t, Do(a, "PUT", "/buckets/b/keys/two", page, html...), 204, "")
		}
		for _, test := range []struct {
			method, path, body string
			header             []string
			status             int
		}{
			{"GET", "/buckets/b/keys/one", "", nil, 200},
			{"HEAD", "/buckets/b/keys/one", "", nil, 200},
			{"GET", "/riak/b/one", "", nil, 200},
			// Otherwise a browser could display its cached value without the policy.
			{"GET", "/buckets/b/keys/one", "", []string{"If-None-Match", "*"}, 304},
			{"GET", "/buckets/b/keys/two", "", nil, 300},
			{"GET", "/buckets/b/keys/two", "", []string{"Accept", "multipart/mixed"}, 300},
			{"PUT", "/buckets/b/keys/three?returnbody=true", page, html, 200},
			{"POST", "/buckets/b/keys?returnbody=true", page, html, 201},
			{"POST", "/buckets/b/batch", `{"op":"get","key":"one"}`, []string{"Content-Type", "application/x-ndjson"}, 200},
			{"GET", "/buckets/b/keys?keys=true", "", nil, 200},
			{"GET", "/buckets/b/keys?keys=stream", "", nil, 200},
			{"GET", "/buckets/b/keys/" + "%3Cscript%3E", "", nil, 404},
			{"GET", "/buckets/b/keys/one?r=%3Cscript%3E", "", nil, 400},
			{"GET", "/%3Cscript%3E", "", nil, 404},
			{"GET", "/%zz", "", nil, 400},
			{"GET", "/", "", nil, 200},
		} {
			target := test.path
			if target == "/%zz" {
				target = "/"
			}
			r := httptest.NewRequest(test.method, target, strings.NewReader(test.body))
			if target != test.path {
				r.URL.Path, r.URL.RawPath = test.path+"//", test.path+"//"
			}
			for i := 0; i < len(test.header); i += 2 {
				r.Header.Set(test.header[i], test.header[i+1])
			}
			w := httptest.NewRecorder()
			a.ServeHTTP(w, r)
			h := w.Result().Header
			if w.Code != test.status || !strings.HasSuffix(h.Get("Content-Security-Policy"), "; sandbox") || h.Get("X-Content-Type-Options") != "nosniff" {
				t.Errorf("%s %s: %d %v", test.method, test.path, w.Code, http.Header(h))
			}
		}
	})
}

// Only values that browsers never execute omit the policy.
func TestInertValuesHaveNoPolicy(t *testing.T) {
	for contentType, inert := range map[string]bool{
		"application/octet-stream": true, "application/json": true, "text/plain": true, "text/plain; charset=utf-8": true,
		"text/html": false, "image/svg+xml": false, "application/xml": false, "application/pdf": false,
		"text/plain; charset=utf-7": false, "TEXT/HTML": false,
		"video/mp4": true, "audio/ogg; codecs=opus": true, "video/x+xml": false, "audio/mpegurl": false,
	} {
		a := NewCluster(t).NewAPI(t)
		WantResponse(t, Do(a, "PUT", "/buckets/b/keys/k", "<script>", "Content-Type", contentType), 204, "")
		h := Do(a, "GET", "/buckets/b/keys/k", "").Header
		if got := h.Get(policyHeader) == ""; got != inert || h.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: without a policy %v, want %v; %v", contentType, got, inert, h)
		}
	}
}
