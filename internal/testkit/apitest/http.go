package apitest

import (
	"encoding/json"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// These are the paths that most tests use.
const (
	BucketProps      = "/buckets/b/props"
	KeyPath          = "/buckets/b/keys/k"
	BatchPath        = "/buckets/b/batch"
	ConsistentBucket = "/types/consistent/buckets/b"
	ConsistentKey    = ConsistentBucket + "/keys/k"
)

// These names, limits and texts repeat private constants of the API, so a change there must be repeated here.
const (
	WarningHeader       = "X-Cartwheel-Warning"
	BatchWindow         = 64 // lines of a batch in flight
	ContextRequiredText = "the key already has a value, and this bucket requires a context to overwrite it (require_context); " +
		"read the key, and send its X-Riak-Vclock with the write\n"
	TimeoutHint = "The timeout must be a whole number of milliseconds, such as timeout=5000"
)

const autoContentLengthBytes = 2000 // up to which net/http sets Content-Length

// Do sends one request to the API without a network. headers are name, value pairs.
func Do(h http.Handler, method, target, body string, headers ...string) *http.Response {
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	if body == "" {
		r.Body, r.ContentLength = http.NoBody, 0
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	response := w.Result()
	// net/http sets the length of short bodies, but a recorder does not.
	bodiless := method == http.MethodHead || w.Code == http.StatusNoContent || w.Code == http.StatusNotModified
	if n := w.Body.Len(); !bodiless && !w.Flushed && n <= autoContentLengthBytes && response.Header["Content-Length"] == nil {
		response.Header.Set("Content-Length", strconv.Itoa(n))
	}
	return response
}

// ReadText returns the body of a response.
func ReadText(t testing.TB, r *http.Response) string {
	t.Helper()
	b, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// WantResponse fails the test unless the response has the status and the body. The body "-" matches
// any body.
func WantResponse(t testing.TB, r *http.Response, status int, body string) *http.Response {
	t.Helper()
	got := ReadText(t, r)
	if r.StatusCode != status || body != "-" && got != body {
		t.Fatalf("got %d %q, want %d %q", r.StatusCode, got, status, body)
	}
	return r
}

// WantMatch fails unless the response has the status, and its body matches the regular expression.
func WantMatch(t *testing.T, r *http.Response, status int, pattern string) {
	t.Helper()
	if body := ReadText(t, r); r.StatusCode != status || !regexp.MustCompile(pattern).MatchString(body) {
		t.Errorf("got %d %q, want %d and a body that matches %q", r.StatusCode, body, status, pattern)
	}
}

// Put stores a text value and requires status 204. The write is blind unless headers contain a
// context.
func Put(t *testing.T, a http.Handler, path, value string, headers ...string) *http.Response {
	t.Helper()
	return WantResponse(t, Do(a, "PUT", path, value, append(headers, "Content-Type", "text/plain")...), 204, "")
}

// Part is one sibling of a multipart response.
type Part struct {
	Header map[string][]string
	Body   string
}

// ReadParts returns the siblings of a multipart response.
func ReadParts(t *testing.T, r *http.Response) []Part {
	t.Helper()
	kind, p, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if err != nil || kind != "multipart/mixed" || r.StatusCode != 300 {
		t.Fatalf("no multipart: %d %q %v", r.StatusCode, kind, err)
	}
	var parts []Part
	for m := multipart.NewReader(r.Body, p["boundary"]); ; {
		q, err := m.NextRawPart()
		if err == io.EOF {
			return parts
		}
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(q)
		if err != nil {
			t.Fatal(err)
		}
		parts = append(parts, Part{q.Header, string(b)})
	}
}

// ReadVTags returns the vtags of a key that has siblings.
func ReadVTags(t *testing.T, a http.Handler, path string) []string {
	t.Helper()
	lines := strings.Split(ReadText(t, Want300(t, Do(a, "GET", path, ""))), "\n")
	if lines[0] != "Siblings:" || lines[len(lines)-1] != "" {
		t.Fatalf("not a list of vtags: %q", lines)
	}
	return lines[1 : len(lines)-1]
}

// Want300 requires a response with siblings, and leaves its body unread.
func Want300(t *testing.T, r *http.Response) *http.Response {
	t.Helper()
	if r.StatusCode != 300 {
		t.Fatalf("got %d %s", r.StatusCode, ReadText(t, r))
	}
	return r
}

// HeaderOf looks up a header ignoring case, as clients do. Header.Get finds only canonical names.
func HeaderOf(r *http.Response, name string) []string {
	for n, v := range r.Header {
		if strings.EqualFold(n, name) {
			return v
		}
	}
	return nil
}

// ETagOf returns the ETag of a response.
func ETagOf(r *http.Response) string { return strings.Join(HeaderOf(r, "ETag"), "|") }

// DoRequest sends a request such as "GET /buckets" with a body that suits its route.
func DoRequest(a http.Handler, request string, headers ...string) *http.Response {
	method, target, _ := strings.Cut(request, " ")
	body, contentType := `{"props":{}}`, "application/json"
	if strings.Contains(target, "/batch") {
		body, contentType = `{"op":"get","key":"k"}`, "application/x-ndjson"
	}
	return Do(a, method, target, body, append(headers, "Content-Type", contentType)...)
}

// GetJSON requests a path, and decodes the response into to.
func GetJSON(t *testing.T, a http.Handler, path string, to any, headers ...string) {
	t.Helper()
	r := Do(a, "GET", path, "", headers...)
	if r.StatusCode != 200 || r.Header.Get("Content-Type") != "application/json" {
		t.Fatalf("GET %s: %d %v %s", path, r.StatusCode, r.Header, ReadText(t, r))
	}
	if err := json.Unmarshal([]byte(ReadText(t, r)), to); err != nil {
		t.Fatal(err)
	}
}

// ChangeType sends a property change for a bucket type, and checks the response.
func ChangeType(t *testing.T, a http.Handler, typ, body string, status int, response string) *http.Response {
	t.Helper()
	return WantResponse(t, Do(a, "PUT", "/types/"+typ+"/props", body, "Content-Type", "application/json"), status, response)
}
