package httpapi_test

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/data/listing"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/httpserver"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/quorum"
)

// The tests in this file pin the response texts that other programs match: Riak's clients, the released Go client and
// the released commands. Rewording one of these texts breaks those programs. The texts are spelled out on purpose, so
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

func TestTextsThatClientsMatch(t *testing.T) {
	const key = "/buckets/b/keys/k"
	missed := func(level string) error {
		return &quorum.UnsatisfiedError{Level: level, Got: 1, Want: 2, Causes: []error{errors.New("a reason")}}
	}
	for _, test := range []struct {
		err     error
		status  int
		pattern string
	}{
		{quorum.ErrTimeout, 503, bodyStart("request timed out\n")},
		{quorum.ErrNotReady, 503, bodyStart("this node is not ready")},
		{missed("R"), 503, `(?s)^R-value unsatisfied: 1/2\n(.*\n)?Because: a reason\n$`},
		{missed("PR"), 503, bodyStart("PR-value unsatisfied: 1/2\n")},
		{missed("W"), 503, bodyStart("W-value unsatisfied: 1/2\n")},
		{missed("DW"), 503, bodyStart("DW-value unsatisfied: 1/2\n")},
		{missed("PW"), 503, bodyStart("PW-value unsatisfied: 1/2\n")},
		{missed("node_confirms"), 503, bodyStart("node_confirms-value unsatisfied: 1/2\n")},
		{errors.New("a surprise"), 500, wholeBody("Error:\na surprise\n")},
	} {
		c := NewCluster(t)
		c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, test.err }
		c.OnPut = func(quorum.PutRequest) (quorum.PutResult, error) { return quorum.PutResult{}, test.err }
		a := c.NewAPI(t)
		WantMatch(t, Do(a, "GET", key, ""), test.status, test.pattern)
		WantMatch(t, Do(a, "PUT", key, "value", "Content-Type", "text/plain"), test.status, test.pattern)
	}

	c := NewCluster(t)
	a := c.NewAPI(t)
	for err, pattern := range map[error]string{
		context.DeadlineExceeded: wholeBody(`{"error":"timeout"}` + "\n"),
		listing.ErrNoRing:        bodyStart(`{"error":"this node is not ready`),
	} {
		c.OnList = func(context.Context, listing.Query, func([]string) error) error { return err }
		WantMatch(t, Do(a, "GET", "/buckets/b/keys?keys=true", ""), 503, pattern)
	}
	if !strings.Contains(httpserver.TLSRequiredMessage, "an HTTPS server") {
		t.Errorf("the response to plain HTTP on a TLS port is %q", httpserver.TLSRequiredMessage)
	}
}

func TestTextsThatReleasedCommandsMatch(t *testing.T) {
	changes, a := newFakeChanges(t)

	// "cartwheel drop" recognises a node that is too old to have a route.
	WantMatch(t, Do(a, "GET", "/no/such/route", ""), 404, `^(\{"error":")?there is no such resource`)

	// "cartwheel import" writes a value again without its context if the context is rejected.
	WantResponse(t, Do(a, "PUT", "/buckets/b/keys/other", "value", "Content-Type", "text/plain"), 204, "")
	ofOtherKey := Do(a, "GET", "/buckets/b/keys/other", "").Header.Get("X-Riak-Vclock")
	for _, context := range []string{"corrupt", ofOtherKey} {
		WantMatch(t, Do(a, "PUT", "/buckets/b/keys/k", "value", "Content-Type", "text/plain", "X-Riak-Vclock", context), 400, "X-Riak-Vclock")
	}

	// "cartwheel cluster" recognises a member that is down. Package membership writes the text, and the API passes it on.
	changes.err = errors.New("member n2 does not answer")
	WantMatch(t, Do(a, "POST", "/cluster/change", `{"join":["n5"]}`, "Content-Type", "application/json"), 503, "does not answer")

	// All commands cut the advice for programs off these two errors, and give their own.
	g := NewAuthServer(t, auth.Require, 1)
	WantMatch(t, g.DoAs("", "GET", "/buckets/b/keys/k", ""), 401, `^[^:\n]+: send Authorization`)
	limited := g.DoAs("read", "GET", "/buckets/b/keys/k", "")
	for i := 0; i < 1000 && limited.StatusCode != http.StatusTooManyRequests; i++ {
		limited = g.DoAs("read", "GET", "/buckets/b/keys/k", "")
	}
	WantMatch(t, limited, 429, `^[^;\n]+; try again later\n$`)
}

// The Go client recognizes a node by this header when a response has no receipt.
func TestPolicyThatClientsMatch(t *testing.T) {
	r := WantResponse(t, Do(NewCluster(t).NewAPI(t), "DELETE", "/buckets/b/props", ""), 204, "")
	if got := r.Header.Get("Content-Security-Policy"); got != "default-src 'none'; style-src 'unsafe-inline'; sandbox" {
		t.Errorf("the policy is %q", got)
	}
}
