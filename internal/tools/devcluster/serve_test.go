package devcluster

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestHTTP(t *testing.T) {
	l := startTestCluster(t, 2)
	port := l.url[strings.LastIndex(l.url, ":"):]
	for _, tc := range []struct {
		name, method, path, body string
		host, origin             string
		status                   int
		words                    string // substring of the response
	}{
		{"state", "GET", "/chaos", "", "", "", 200, ""},
		{"no cut is an empty list", "GET", "/chaos", "", "", "", 200, `"cuts":[]`},
		{"by name", "GET", "/chaos", "", "localhost" + port, "http://localhost" + port, 200, ""},
		{"without a body", "POST", "/chaos/heal", "", "", "", 200, `"cuts":[]`},
		{"empty object", "POST", "/chaos/heal", "{}", "", "", 200, ""},
		{"foreign host", "GET", "/chaos", "", "evil.example" + port, "", 403, `addressed to host \"evil.example`},
		{"foreign host on another port", "GET", "/chaos", "", "127.0.0.1:80", "", 403, "request rejected"},
		{"foreign page", "POST", "/chaos/kill", `{"node":"n1"}`, "", "http://evil.example", 403, "request rejected"},
		{"null origin", "POST", "/chaos/heal", "", "", "null", 403, "request rejected"},
		{"GET of an operation", "GET", "/chaos/heal", "", "", "", 405, "use POST for /chaos/heal"},
		{"POST of the state", "POST", "/chaos", "", "", "", 405, "use GET for /chaos"},
		{"other path", "GET", "/", "", "", "", 404, "see GET /chaos"},
		{"other operation", "POST", "/chaos/smash", "", "", "", 404, `unknown operation \"smash\"`},
		{"no node", "POST", "/chaos/kill", "", "", "", 400, "the node name is missing"},
		{"unknown node", "POST", "/chaos/kill", `{"node":"n9"}`, "", "", 404, `unknown node \"n9\"`},
		{"wrong state", "POST", "/chaos/resume", `{"node":"n1"}`, "", "", 409, "n1 is running and is not paused"},
		{"field of another operation", "POST", "/chaos/kill", `{"node":"n1","oneway":true}`, "", "", 400, "invalid fields for /chaos/kill"},
		{"unknown field", "POST", "/chaos/kill", `{"name":"n1"}`, "", "", 400, "unknown field"},
		{"no JSON", "POST", "/chaos/kill", `n1`, "", "", 400, "invalid request body"},
		{"two values", "POST", "/chaos/kill", `{"node":"n1"}{"node":"n2"}`, "", "", 400, "more than one JSON value"},
		{"too long", "POST", "/chaos/kill", `{"node":"` + strings.Repeat("x", maxRequestBytes) + `"}`, "", "", 400, "too large"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			req, err := http.NewRequestWithContext(t.Context(), tc.method, l.url+tc.path, strings.NewReader(tc.body))
			if err != nil {
				t.Fatal(err)
			}
			req.Host = tc.host
			if tc.origin != "" {
				req.Header.Set("Origin", tc.origin)
			}
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			if err != nil || resp.StatusCode != tc.status || resp.Header.Get("Content-Type") != "application/json" || !json.Valid(body) {
				t.Errorf("status %d, %v: %s; want %d", resp.StatusCode, err, body, tc.status)
			}
			if isError := bytes.HasPrefix(body, []byte(`{"error":"`)); isError != (tc.status != 200) || !bytes.Contains(body, []byte(tc.words)) {
				t.Errorf("got the response %s, want %q", body, tc.words)
			}
			if allow := resp.Header.Get("Allow"); (tc.status == 405) != (allow != "") {
				t.Errorf("Allow: %q", allow)
			}
		})
	}
	if got := l.formatState(); got != "running running" {
		t.Errorf("a refused request did something: %s", got)
	}
}

// A browser may omit the Origin header, so Sec-Fetch-Site is checked too.
func TestControllerRejectsCrossSiteRequests(t *testing.T) {
	for site, served := range map[string]bool{"": true, "none": true, "same-origin": true, "same-site": false, "cross-site": false} {
		r := httptest.NewRequest("POST", "/chaos/heal", nil)
		r.Host = "127.0.0.1:8107"
		r.Header.Set("Sec-Fetch-Site", site)
		if err := checkSameOrigin(r, []string{r.Host}); (err == nil) != served {
			t.Errorf("Sec-Fetch-Site %q: %v", site, err)
		}
	}
}

func TestOtherOriginsMayOnlyLinkToTheConsole(t *testing.T) {
	for _, tc := range []struct {
		method, path, destination string
		served                    bool
	}{
		{"GET", "/ui/", "document", true},
		{"GET", "/ui/", "iframe", false},
		{"GET", "/ui/", "empty", false},
		{"POST", "/ui/", "document", false},
		{"GET", "/chaos", "document", false},
		{"GET", "/v1/buckets/b/keys/k", "document", false},
	} {
		for _, site := range []string{"same-site", "cross-site"} {
			r := httptest.NewRequest(tc.method, tc.path, nil)
			r.Header.Set("Sec-Fetch-Site", site)
			r.Header.Set("Sec-Fetch-Dest", tc.destination)
			if err := checkSameOrigin(r, []string{r.Host}); (err == nil) != tc.served {
				t.Errorf("%+v, %s: %v", tc, site, err)
			}
		}
	}
}
