package ui

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func get(t *testing.T, h http.Handler, method, path string, header ...string) *http.Response {
	t.Helper()
	r := httptest.NewRequest(method, path, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result()
}

var consoleHandler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	if !Serve(w, r) {
		http.NotFound(w, r)
	}
})

func TestServe(t *testing.T) {
	first := get(t, consoleHandler, "GET", "/ui/")
	body, err := io.ReadAll(first.Body)
	if err != nil || first.StatusCode != 200 || !strings.HasPrefix(string(body), "<!doctype html>") {
		t.Fatalf("%d, %v: %.60s", first.StatusCode, err, body)
	}
	if p := first.Header.Get("Content-Security-Policy"); !strings.HasPrefix(p, "default-src 'self';") || strings.Contains(p, "unsafe") {
		t.Errorf("policy %q", p)
	}
	if again := get(t, consoleHandler, "GET", "/ui/", "If-None-Match", first.Header.Get("ETag")); again.StatusCode != 304 {
		t.Errorf("the same page again: %d", again.StatusCode)
	}
	for _, path := range []string{"/ui", "/ui/none.js", "/ui/../ui.go", "/ui/page/index.html", "/", "/uix"} {
		if r := get(t, consoleHandler, "GET", path); r.StatusCode != 404 {
			t.Errorf("%s: %d", path, r.StatusCode)
		}
	}
}

// The console is small, and refers neither to missing files nor to other hosts.
func TestConsoleIsSmallAndSelfContained(t *testing.T) {
	entries, err := files.ReadDir("page")
	if err != nil {
		t.Fatal(err)
	}
	const most = 288 << 10
	size := 0
	names := regexp.MustCompile(`(?:from "|import\("|(?:src|href)=")\.?/?([\w.-]+)"`)
	for _, e := range entries {
		data, err := files.ReadFile("page/" + e.Name())
		if err != nil {
			t.Fatal(err)
		}
		size += len(data)
		if contentTypes[e.Name()[strings.LastIndex(e.Name(), "."):]] == "" {
			t.Errorf("%s has no content type", e.Name())
		}
		for _, m := range names.FindAllStringSubmatch(string(data), -1) {
			if _, err := files.ReadFile("page/" + m[1]); err != nil {
				t.Errorf("%s needs %s: %v", e.Name(), m[1], err)
			}
		}
		for _, url := range regexp.MustCompile(`https?://[\w.]+`).FindAllString(string(data), -1) {
			if url != "http://www.w3.org" { // the XML namespace of SVG
				t.Errorf("%s refers to %s", e.Name(), url)
			}
		}
	}
	if size > most {
		t.Errorf("%d bytes, most %d", size, most)
	}
}

func TestIsBrowserNavigation(t *testing.T) {
	for _, tc := range []struct {
		name   string
		header []string
		want   bool
	}{
		{"a browser", []string{"Sec-Fetch-Dest", "document", "Accept", "text/html"}, true},
		{"a browser without TLS", []string{"Accept", "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"}, true},
		{"a script of a page", []string{"Sec-Fetch-Dest", "empty", "Accept", "text/html,application/xhtml+xml"}, false},
		{"curl", []string{"Accept", "*/*"}, false},
		{"a client that wants HTML", []string{"Accept", "text/html"}, false},
		{"no headers", nil, false},
	} {
		r := httptest.NewRequest("GET", "/", nil)
		for i := 0; i < len(tc.header); i += 2 {
			r.Header.Set(tc.header[i], tc.header[i+1])
		}
		if got := IsBrowserNavigation(r); got != tc.want {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
}

// The proxy fails over to a node that is ready, and forwards the path and the body unchanged.
func TestProxy(t *testing.T) {
	nodes, addresses := map[string]*httptest.Server{}, map[string]string{}
	for _, name := range []string{"n1", "n2"} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Origin") != "" {
				t.Error("the origin was passed on")
			}
			w.Header().Set("Node", name)
			_, _ = io.WriteString(w, r.URL.RequestURI()+" ")
			_, _ = io.Copy(w, r.Body)
		}))
		defer s.Close()
		nodes[name], addresses[name] = s, s.Listener.Addr().String()
	}
	f := NewProxy([]string{"n1", "n2"}, addresses, nil)
	expectResponse := func(path, node, want string) {
		t.Helper()
		r := httptest.NewRequest("PUT", path, strings.NewReader("body"))
		r.Header.Set("Origin", "http://here")
		w := httptest.NewRecorder()
		f.ServeHTTP(w, r)
		if w.Header().Get("Node") != node || strings.TrimSpace(w.Body.String()) != want {
			t.Errorf("%s: %d by %q: %s", path, w.Code, w.Header().Get("Node"), w.Body)
		}
	}
	expectResponse("/buckets/b/keys/a%2Fb%20c?w=2", "n1", "/buckets/b/keys/a%2Fb%20c?w=2 body")
	expectResponse("/via/n2/buckets/b/keys/a%2Fb", "n2", "/buckets/b/keys/a%2Fb body")
	expectResponse("/via/n3/", "", "the local cluster has no node named n3")
	nodes["n1"].Close()
	f.checkedAt = f.checkedAt.Add(-readyValidFor)
	expectResponse("/x", "n2", "/x body")
	nodes["n2"].Close()
	f.checkedAt = f.checkedAt.Add(-readyValidFor)
	expectResponse("/x", "", "no node of the local cluster is ready to serve requests")
	for what, h := range map[string]http.Handler{"true": f, "false": consoleHandler} {
		body, err := io.ReadAll(get(t, h, "GET", "/ui/front.json").Body)
		if err != nil || !strings.Contains(string(body), `"chaos": `+what) {
			t.Errorf("chaos is not %s: %s, %v", what, body, err)
		}
	}
	if r := get(t, f, "GET", "/ui/"); r.StatusCode != 200 {
		t.Errorf("without any node the page is %d", r.StatusCode)
	}
}
