package httpapi_test

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	. "cartwheel/internal/testkit/apitest"
)

const v1Key = "/v1" + KeyPath

// inBothAPIs runs a test with the prefix of each API.
func inBothAPIs(t *testing.T, test func(t *testing.T, prefix string)) {
	t.Run("riak", func(t *testing.T) { test(t, "") })
	t.Run("v1", func(t *testing.T) { test(t, "/v1") })
}

// wantParts fails the test unless the response has the status, and its body contains each part.
func wantParts(t *testing.T, r *http.Response, status int, parts ...string) {
	t.Helper()
	body := ReadText(t, r)
	if r.StatusCode != status {
		t.Errorf("the response is %d %.300s, want %d", r.StatusCode, body, status)
	}
	for _, part := range parts {
		if !strings.Contains(body, part) {
			t.Errorf("the response %.500s lacks %s", body, part)
		}
	}
}

func TestV1Conflict(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	missing := Do(a, "GET", v1Key+"?format=json", "")
	wantParts(t, missing, 404, `"code":"not_found"`, `"context":`)
	concurrent := []string{"Content-Type", "application/json", "X-Cartwheel-Context", missing.Header.Get("X-Cartwheel-Context")}
	WantResponse(t, Do(a, "PUT", v1Key, "[1]", concurrent...), 204, "")
	WantResponse(t, Do(a, "PUT", v1Key+"?ttl=60", "[1]", concurrent...), 204, "")
	identical := Do(a, "GET", v1Key, "")
	if WantResponse(t, identical, 200, "[1]"); identical.Header.Get("X-Cartwheel-Expires") != "" {
		t.Error("the value expires, although an identical sibling does not")
	}
	wantParts(t, Do(a, "GET", KeyPath, ""), 300)
	wantParts(t, Do(a, "GET", v1Key+"?resolve=siblings", ""), 409, `"json":[1]},{`)

	wantParts(t, Do(a, "PUT", v1Key+"?returnbody=true", "[2]", concurrent...), 200, `"status":200`, `"json":[1]`, `"json":[2]`)
	// The context of a missing key covers no value.
	wantParts(t, Do(a, "DELETE", v1Key, "", append(concurrent, "Idempotency-Key", "1")...), 204)
	asJSON := Do(a, "GET", v1Key+"?format=json", "")
	wantParts(t, asJSON, 409, `"status":409`, `"code":"conflict"`, `"context":`, `"siblings":`)
	wantParts(t, Do(a, "HEAD", v1Key+"?format=json", ""), 409)
	wantParts(t, Do(a, "GET", v1Key+"?format=json", "", "If-None-Match", ETagOf(asJSON)), 409, `"siblings":`)
	wantParts(t, Do(a, "GET", v1Key+"?format=json&resolve=lww", ""), 200, `"json":[2]`)
	vtag := regexp.MustCompile(`"vtag":"([^"]+)"`).FindStringSubmatch(ReadText(t, Do(a, "GET", v1Key, "")))[1]
	wantParts(t, Do(a, "GET", v1Key+"?format=json&vtag="+vtag, ""), 200, `"json":`)
	wantParts(t, Do(a, "GET", KeyPath+"?format=json", ""), 200, `"status":300`)
	wantParts(t, Do(a, "GET", "/v1/buckets/b/keys?values=true", ""), 200, `"code":"conflict"`, `"json":[2]`)
	conflict := Do(a, "GET", v1Key, "", "Accept", "text/html")
	context := conflict.Header.Get("X-Cartwheel-Context")
	wantParts(t, conflict, 409, `"code":"conflict"`, `"json":[1]`, `"json":[2]`, `"context":"`+context+`"`, "X-Cartwheel-Context")
	WantResponse(t, Do(a, "PUT", v1Key, "merged", "X-Cartwheel-Context", context), 204, "")
	WantResponse(t, Do(a, "GET", v1Key, "", "Accept", "application/json"), 200, "merged")
}

// A client that does not know the outcome of a put may add a context to its retry, which protects later writes.
func TestRetryWithAContextIsTheSameWrite(t *testing.T) {
	const id = "0123456789abcdef0123456789abcdef"
	for _, allowMult := range []string{"true", "false"} {
		for _, hasContext := range []bool{true, false} {
			a := NewCluster(t).NewAPI(t)
			WantResponse(t, Do(a, "PUT", strings.Split(KeyPath, "/keys/")[0]+"/props", `{"props":{"allow_mult":`+allowMult+`}}`,
				"Content-Type", "application/json"), 204, "")

			first := []string{"Content-Type", "text/plain", "X-Cartwheel-Request-Id", id}
			WantResponse(t, Do(a, "PUT", v1Key, "first", first...), 204, "")
			path, retry := KeyPath, append(first, "X-Cartwheel-Attempt", "2")
			if hasContext {
				path, retry = v1Key, append(retry, "X-Cartwheel-Context", Do(a, "GET", v1Key, "").Header.Get("X-Cartwheel-Context"))
			}

			WantResponse(t, Do(a, "PUT", v1Key, "later", "Content-Type", "text/plain"), 204, "")
			wantParts(t, Do(a, "PUT", path, "first", retry...), 204)
			WantResponse(t, Do(a, "GET", v1Key, ""), 200, "later")
		}
	}
}

func TestV1MistakesFailAndWriteNothing(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	const props = "PUT /v1/buckets/b/props"
	before := ReadText(t, Do(a, "GET", "/buckets/b/props", ""))
	for _, test := range []struct{ request, body, header, code, advice string }{
		{"PUT " + v1Key + "?timeot=1", "", "", "invalid_parameter", "did you mean timeout?"},
		{"PUT " + v1Key + "?N=3", "", "", "invalid_parameter", "bucket property"},
		{"PUT " + v1Key + "?w=1&W=2", "", "", "invalid_parameter", "more than once"},
		{"PUT " + v1Key + "?ttl=0", "", "", "invalid_parameter", "1h"},
		{"PUT " + v1Key + "?ttl=1", "", "X-Cartwheel-Expires", "invalid_parameter", "only one"},
		{"PUT " + v1Key + "?expires=1", "", "", "invalid_parameter", "ttl=60"},
		{"PUT " + v1Key + "?returnbody", "", "", "invalid_parameter", "true or false"},
		{"PUT " + v1Key + "?format=json", "", "", "invalid_parameter", "returnbody=true"},
		{"PUT " + v1Key + "?resolve=lww", "", "", "invalid_parameter", "returnbody=true"},
		{"PUT " + v1Key + "?context=x", "", "", "invalid_parameter", "X-Cartwheel-Context"},
		{"PUT " + v1Key + "?sync_on_write=all", "", "", "invalid_parameter", "Its main parameters are w,"},
		{"PUT " + v1Key + "?r=4", "v", "", "invalid_parameter", `"error":"The quorum r=4`},
		{"PUT " + v1Key, "", "X-Cartwheel-Contxt", "invalid_header", "did you mean X-Cartwheel-Context?"},
		{"PUT " + v1Key, "", "X-Cartwheel-Context", "invalid_context", "X-Cartwheel-Context is corrupt"},
		{"PUT " + v1Key, "", "X-Cartwheel-Index-name", "invalid_header", "must end in _bin"},
		{"PUT " + v1Key, "", "X-Riak-Context", "invalid_header", "X-Cartwheel-Context"},
		{"DELETE " + v1Key, "", "X-Cartwheel-Expires", "invalid_header", "at once"},
		{"POST /v1/buckets/b/batch", "", "X-Cartwheel-Meta-A", "invalid_header", "in each line"},
		{"PUT " + v1Key, "", "X-Meta-Owner", "invalid_header", "X-Cartwheel-Meta-NAME"},
		{"GET " + v1Key + "?watch=true", "", "", "invalid_parameter", "/v1/buckets/BUCKET/changes"},
		{"GET /v1/buckets/b/keys?city=Oslo", "", "", "invalid_parameter", "/v1/buckets/BUCKET/index"},
		{"GET " + v1Key + "?W=2", "", "", "invalid_parameter", "did you mean r?"},
		{"DELETE " + v1Key + "?rw=1&w=2", "", "", "invalid_parameter", "no effect"},
		{"POST /v1/buckets/b/keys?r=2", "", "", "invalid_parameter", "the write quorum is w"},
		{"POST /v1/buckets/b/counters/k", "1", "X-Cartwheel-Meta-a", "invalid_header", "X-Cartwheel-Meta-*"},
		{"GET /v1/buckets?buckets=false", "", "", "invalid_parameter", "'true'"},
		{"GET /v1/buckets/b/keys?resolve=lww", "", "", "invalid_parameter", "values=true"},
		{"GET /v1/buckets/b/index/name/x", "", "", "invalid_path", "has no valid suffix"},
		{props, `{"replicas":2}`, "", "invalid_properties", "did you mean n_val?"},
		{props, `{"props":{"w":1,"alow_mult":false}}`, "", "invalid_properties", "did you mean allow_mult?"},
		{props, `{"props":{},"w":1}`, "", "invalid_properties", "beside"},
		{props, `{"n":2,"n_val":1}`, "", "invalid_properties", "more than once"},
		{props, `{"old_vclock":1}`, "", "invalid_properties", "the properties are"},
		{props, `{"hll_precision":8}`, "", "invalid_properties", "only to the data type hll"},
		{props, `{"w":4}`, "", "invalid_properties", "w=4 would be larger"},
		{props, `{"allow_mult":"maybe"}`, "", "invalid_properties", "must be true or false"},
		{props, `{n:2}`, "", "invalid_properties", `2}: line 1, column 2`},
		{"PUT /v1/types/t/props", `{"consistent":true,"w":1}`, "", "invalid_properties", "no effect"},
	} {
		method, target, _ := strings.Cut(test.request, " ")
		var headers []string
		if test.header != "" {
			headers = []string{test.header, "x"}
		}
		wantParts(t, Do(a, method, target, test.body, headers...), 400, `"code":"`+test.code+`"`, test.advice)
	}
	wantParts(t, Do(a, "POST", v1Key, "", "Content-Type", "multipart/form-data; boundary=x"), 400, "curl -T")
	wantParts(t, Do(a, "POST", v1Key+"/incr", ""), 404, "/v1/types/counters", "/v1/types/sets")
	wantParts(t, Do(a, "PATCH", v1Key, ""), 501, "PUT the changed value")
	if after := ReadText(t, Do(a, "GET", "/buckets/b/props", "")); len(c.Puts) > 0 || after != before {
		t.Errorf("there were %d writes, and the properties are %s", len(c.Puts), after)
	}
	for path, routes := range a.Router.Routes() {
		for method := range routes {
			if r := Do(a, method, "/v1"+path+"?guess=1", ""); r.StatusCode != 400 && !strings.HasPrefix(path, "/debug") {
				t.Errorf("%s %s accepts an unknown parameter with the status %d", method, path, r.StatusCode)
			}
		}
	}
}

func TestV1AcceptsTheFirstGuess(t *testing.T) {
	c := NewCluster(t)
	a := c.NewAPI(t)
	for text, ttl := range map[string]time.Duration{"60": time.Minute, "1h": time.Hour} {
		start := time.Now()
		WantResponse(t, Do(a, "PUT", v1Key+"?R=1&W=3&ttl="+text, text), 204, "")
		put := c.Puts[len(c.Puts)-1]
		if put.R != 1 || put.W != 3 || put.Expiry < start.Add(ttl).UnixMilli() || put.Expiry > time.Now().Add(ttl).UnixMilli() {
			t.Errorf("ttl=%s gives %+v", text, put)
		}
		WantResponse(t, Do(a, "GET", KeyPath, ""), 200, text)
	}
	for _, path := range []string{"/v1/buckets/b/keys/a+b", "//v1//buckets/b/keys/a+b", "/v1/buckets/%62/keys/a+b"} {
		WantResponse(t, Do(a, "PUT", path, path), 204, "")
		WantResponse(t, Do(a, "GET", "/buckets/b/keys/a%2Bb", ""), 200, path)
	}
	WantResponse(t, Do(a, "GET", "/v1/buckets", ""), 200, `{"buckets":["b"]}`+"\n")
	WantResponse(t, Do(a, "GET", "/v1/buckets/b/keys", ""), 200, `{"keys":["a+b","k"]}`+"\n")
	wantParts(t, Do(a, "GET", "/v1/buckets/b/keys?limit=1", ""), 200, `["a+b"],"continuation"`)

	WantResponse(t, Do(a, "PUT", "/v1/buckets/new/props", `{"n":2,"R":1,"W":2}`), 204, "")
	for _, prefix := range []string{"/v1", ""} {
		shown := ReadText(t, Do(a, "GET", prefix+"/buckets/new/props", ""))
		if WantResponse(t, Do(a, "PUT", "/v1/buckets/new/props", shown), 204, ""); strings.Contains(shown, "riak") != (prefix == "") {
			t.Errorf("the properties below %q are %s", prefix, shown)
		}
	}
	wantParts(t, Do(a, "GET", "/buckets/new/props", ""), 200, `"n_val":2`, `"r":1`, `"w":2`)

	const lines = `{"op":"put","key":"k","json":{"a":1}}` + "\n" + `{"op":"get","key":"k"}` + "\n" + `{"op":"put","key":"k","value":{}}`
	wantParts(t, Do(a, "POST", "/v1/buckets/b/batch", lines, "Content-Type", "application/x-ndjson"), 200,
		`"status":200`, `"json":{"a":1}`, `"code":"invalid_body"`)
	wantParts(t, Do(a, "GET", "/v1/health", ""), 404, `"code":"unknown_route"`, "/readyz")
	wantParts(t, Do(a, "GET", "/v10/buckets", ""), 404)
}

func TestV1HeadersDoNotMentionRiak(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	path := Do(a, "POST", "/v1/buckets/b/keys", "v", "X-Cartwheel-Meta-Colour", "red", "X-Cartwheel-Index-age_int", "7").Header.Get("Location")
	for _, test := range []struct{ method, path, want string }{
		{"GET", path, "x-cartwheel-index-age_int:[7] x-cartwheel-meta-colour:[red]"},
		{"GET", strings.TrimPrefix(path, "/v1"), "x-riak-meta-colour:[red]"},
		{"DELETE", path, ""},
		{"GET", path, "x-cartwheel-deleted:[true]"},
	} {
		got := strings.ToLower(fmt.Sprint(Do(a, test.method, test.path, "").Header))
		if !strings.Contains(got, test.want) || strings.Contains(got, "riak") != (test.path != path) {
			t.Errorf("%s %s returns the headers %s", test.method, test.path, got)
		}
	}
}

func TestManualListsEveryErrorCode(t *testing.T) {
	page, err := os.ReadFile("../docs/reference/errors-and-limits.md")
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("../internal/server/web/v1_errors.go")
	codes := regexp.MustCompile(`\w: "(\w+)"`).FindAllSubmatch(source, -1)
	if err != nil || len(codes) == 0 {
		t.Fatalf("found no code: %v", err)
	}
	for _, code := range codes {
		if !strings.Contains(string(page), "`"+string(code[1])+"`") {
			t.Errorf("errors-and-limits.md lacks the code %s", code[1])
		}
	}
}

func TestRiakAPIWarnsOfSurprises(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for range 49 {
		Put(t, a, KeyPath, "v")
	}
	for _, test := range []struct{ method, path, body, want string }{
		{"GET", KeyPath, "", "format=json"},
		{"PUT", KeyPath, "1", "has at least 50 siblings"},
		{"GET", KeyPath + "?resolve=lww", "", "has at least 50 siblings"},
		{"PUT", "/buckets/new/props", `{"props":{"n_val":9}}`, "exceeds the number of members"},
	} {
		if r := Do(a, test.method, test.path, test.body, "Content-Type", "application/json"); !strings.Contains(r.Header.Get(WarningHeader), test.want) {
			t.Errorf("%s %s returns %d %v", test.method, test.path, r.StatusCode, r.Header)
		}
	}
}
