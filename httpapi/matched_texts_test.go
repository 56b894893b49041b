package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/data/feed"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
)

// The tests in this file pin the response texts that other programs match: Riak's clients, the client libraries and
// the commands. Rewording one of these texts breaks those programs. The texts are spelled out on purpose, so
// do not replace them with constants of the server.

func wholeBody(body string) string { return "^" + regexp.QuoteMeta(body) + "$" }

func bodyStart(start string) string { return "^" + regexp.QuoteMeta(start) }

func TestTextsOfRiak(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	const key = "/buckets/b/keys/k"
	plain := []string{"Content-Type", "text/plain"}
	for _, test := range []struct {
		method, target string
		headers        []string
		status         int
		pattern        string
	}{
		{"GET", "/ping", nil, 200, wholeBody("OK")},
		{"GET", key, nil, 404, wholeBody("not found\n")},
		{"DELETE", key, nil, 404, wholeBody("not found\n")},
		{"GET", "/types/nope" + key, nil, 404, bodyStart("Unknown bucket type: nope")},
		{"PUT", key, nil, 400, bodyStart("Missing Content-Type request header")},
		{"PUT", key, []string{"Content-Type", "foo"}, 415, bodyStart(`"foo" is not a valid media type for the Content-type header.`)},
		{"GET", key + "?timeout=abc", nil, 400, bodyStart("Bad timeout value \"abc\"\n")},
		{"GET", key + "?r=foo", nil, 400,
			bodyStart("r query parameter must be an integer or one of the following words: 'one', 'quorum' or 'all'\n")},
		{"GET", key + "?notfound_ok=foo", nil, 400, bodyStart("notfound_ok query parameter must be true or false\n")},
		{"PUT", key + "?sync_on_write=foo", plain, 400,
			bodyStart("sync_on_write query parameter must be one of the following words: [default,backend,one,all]\n")},
		{"GET", key + "?r=4", nil, 400, bodyStart("Specified w/dw/pw/node_confirms values invalid for bucket n value of 3\n")},
		{"PUT", key + "?w=4", plain, 400, bodyStart("Specified w/dw/pw/node_confirms values invalid for bucket n value of 3\n")},
		{"PUT", key, append([]string{"Link", "nonsense"}, plain...), 400,
			bodyStart("Invalid Link header. Links must be of the form\n</buckets/BUCKET/keys/KEY>; riaktag=\"TAG\"")},
		{"PUT", key, append([]string{"X-Riak-Index-F", "1"}, plain...), 400, bodyStart("Unknown field type for field: 'f'.")},
		{"PUT", key, append([]string{"X-Riak-Index-F_int", "v"}, plain...), 400, bodyStart("Could not parse field 'f_int', value 'v'.")},
		{"PUT", "/buckets/b/props", []string{"Content-Type", "application/json"}, 400,
			`(?s)bucket PUT must be a JSON object of the form:.*\{"props":\{\.\.\.bucket properties\.\.\.\}\}`},
	} {
		WantMatch(t, Do(a, test.method, test.target, "", test.headers...), test.status, test.pattern)
	}
	WantResponse(t, Do(a, "PUT", key, "value", plain...), 204, "")
	WantResponse(t, Do(a, "PUT", key, "another value", plain...), 204, "")
	WantMatch(t, Do(a, "GET", key, ""), 300, `^Siblings:\n(\w+\n)+$`)
}

// The clients read these codes. They also parse the first line of a missed quorum.
func TestTextsThatClientsMatch(t *testing.T) {
	want := func(r *http.Response, status int, code, pattern string) {
		t.Helper()
		if WantMatch(t, r, status, pattern); r.Header.Get("X-Cartwheel-Error-Code") != code {
			t.Errorf("the response %s has the code %q, want %q", pattern, r.Header.Get("X-Cartwheel-Error-Code"), code)
		}
	}
	const key = "/buckets/b/keys/k"
	plain, json := []string{"Content-Type", "text/plain"}, []string{"Content-Type", "application/json"}
	missed := func(level string) error {
		return &quorum.UnsatisfiedError{Level: level, Got: 1, Want: 2, Causes: []error{errors.New("a reason")}}
	}
	for _, test := range []struct {
		err           error
		status        int
		code, pattern string
	}{
		{quorum.ErrTimeout, 503, "timeout", ""},
		{quorum.ErrNotReady, 503, "not_ready", ""},
		{quorum.ErrSessionUnsatisfied, 503, "session_unsatisfied", ""},
		{&quorum.RefusedError{Reason: quorum.TooManySiblings}, 409, "too_many_siblings", ""},
		{missed("R"), 503, "quorum_not_reached", `(?s)^R-value unsatisfied: 1/2\n(.*\n)?Because: a reason\n$`},
		{missed("PR"), 503, "quorum_not_reached", bodyStart("PR-value unsatisfied: 1/2\n")},
		{missed("W"), 503, "quorum_not_reached", bodyStart("W-value unsatisfied: 1/2\n")},
		{missed("DW"), 503, "quorum_not_reached", bodyStart("DW-value unsatisfied: 1/2\n")},
		{missed("PW"), 503, "quorum_not_reached", bodyStart("PW-value unsatisfied: 1/2\n")},
		{missed("node_confirms"), 503, "quorum_not_reached", bodyStart("node_confirms-value unsatisfied: 1/2\n")},
		{errors.New("a surprise"), 500, "internal_error", wholeBody("Error:\na surprise\n")},
	} {
		c := NewCluster(t)
		c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, test.err }
		c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) { return quorum.PutResult{}, test.err }
		a := c.NewAPI(t)
		want(Do(a, "GET", key, ""), test.status, test.code, test.pattern)
		want(Do(a, "PUT", key, "value", plain...), test.status, test.code, test.pattern)
		wantParts(t, Do(a, "POST", "/buckets/b/batch", `{"op":"get","key":"k"}`, "Content-Type", "application/x-ndjson"), 200, `"code":"`+test.code+`"`)
	}

	c := NewCluster(t)
	a := c.NewAPI(t)
	want(Do(a, "GET", key, ""), 404, "not_found", wholeBody("not found\n"))
	want(Do(a, "GET", "/no/such/route", ""), 404, "unknown_route", `^(\{"error":")?there is no such resource`)
	WantResponse(t, Do(a, "PUT", "/buckets/b/keys/other", "value", plain...), 204, "")
	for _, context := range []string{"corrupt", Do(a, "GET", "/buckets/b/keys/other", "").Header.Get("X-Riak-Vclock")} {
		want(Do(a, "PUT", key, "value", append(plain, "X-Riak-Vclock", context)...), 400, "invalid_context", "X-Riak-Vclock")
	}

	const set = "/types/sets/buckets/b/datatypes/k"
	want(Do(a, "GET", set, ""), 404, "not_found", `"error":"notfound"`)
	want(Do(a, "POST", set, `{"remove":"a"}`, json...), 412, "not_present", "not_present")
	want(Do(a, "PUT", "/types/sets"+key, "value", plain...), 409, "wrong_data_type", "this bucket has the data type")
	want(Do(a, "POST", "/buckets/b/counters/other", "1"), 409, "wrong_data_type", "the key is not a ")
	WantResponse(t, Do(a, "PUT", "/buckets/lossy/props", `{"props":{"allow_mult":false}}`, json...), 204, "")
	want(Do(a, "POST", "/buckets/lossy/counters/k", "1"), 409, "lossy_counter", bodyStart("Counters require bucket property 'allow_mult=true'\n"))
	WantResponse(t, Do(a, "PUT", "/types/plain/props", `{"props":{}}`, json...), 204, "")
	want(Do(a, "GET", "/types/plain/buckets/b/datatypes/k", ""), 403, "wrong_data_type", bodyStart("Bucket datatype 'undefined' is not a supported type.\n"))

	c.OnList = func(context.Context, scan.Query, func([]string) error) error { return context.DeadlineExceeded }
	want(Do(a, "GET", "/buckets/b/keys?keys=true", ""), 503, "timeout", wholeBody(`{"error":"timeout"}`+"\n"))
	c.OnList = func(context.Context, scan.Query, func([]string) error) error { return scan.ErrNoRing }
	want(Do(a, "GET", "/buckets/b/keys?keys=true", ""), 503, "not_ready", bodyStart(`{"error":"this node is not ready`))
	starting := web.NewStartingRouter(web.Config{}, func() string { return "opening the store" })
	want(Do(starting, "GET", key, ""), 503, "starting", bodyStart("this node is not ready: it is starting"))

	// All commands cut the advice for programs off these two errors, and give their own.
	g := NewAuthServer(t, auth.Require, 1)
	want(g.DoAs("", "GET", key, ""), 401, "unauthenticated", `^[^:\n]+: send Authorization`)
	limited := g.DoAs("read", "GET", key, "")
	for i := 0; i < 1000 && limited.StatusCode != http.StatusTooManyRequests; i++ {
		limited = g.DoAs("read", "GET", key, "")
	}
	want(limited, 429, "rate_limited", `^[^;\n]+; try again later\n$`)

	// These errors need a feed or a listener, so only their texts are checked here.
	for text, part := range map[string]string{
		httpserver.TLSRequiredMessage: "an HTTPS server",
		(&feed.GoneError{}).Error():   "; start again",
	} {
		if !strings.Contains(text, part) {
			t.Errorf("the text %q lacks %q", text, part)
		}
	}
}

// The Go client recognizes a node by this header when a response has no receipt.
func TestPolicyThatClientsMatch(t *testing.T) {
	r := WantResponse(t, Do(NewCluster(t).NewAPI(t), "DELETE", "/buckets/b/props", ""), 204, "")
	if got := r.Header.Get("Content-Security-Policy"); got != "default-src 'none'; style-src 'unsafe-inline'; sandbox" {
		t.Errorf("the policy is %q", got)
	}
}
