package objects_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/props"
	"cartwheel/internal/model/register"
	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/fakecluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

const (
	versionHeader = "X-Cartwheel-Version"
	outcomeHeader = "X-Cartwheel-Outcome"
	firstVersion  = "1048577" // of every key in RegisterAPI
)

// wantHeaderPairs fails the test unless the response has the given name, value pairs. The names are case-sensitive.
func wantHeaderPairs(t *testing.T, r *http.Response, pairs ...string) {
	t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		if got := strings.Join(r.Header[pairs[i]], ", "); got != pairs[i+1] {
			t.Errorf("%s is %q, want %q", pairs[i], got, pairs[i+1])
		}
	}
}

func TestConditionsOnVersions(t *testing.T) {
	f := NewRegisterAPI(t)
	noValue := WantResponse(t, Do(f, "GET", ConsistentKey, ""), 404, "not found\n").Header.Get("X-Riak-Vclock")
	current := WantResponse(t, f.Write("PUT", ConsistentKey, "old", "X-Riak-Vclock", noValue), 204, "").Header.Get("X-Riak-Vclock")
	key := ring.Key{Type: "consistent", Bucket: "b", Key: "k"}
	before, bind := f.States[key], ring.Hash(f.Cluster.CurrentRing.Realm(), key.Name())
	for _, test := range []struct {
		status  int
		headers []string
	}{
		{204, nil},
		{204, []string{"If-Match", `"1048577"`}}, {204, []string{"If-Match", "1048577"}}, {204, []string{"If-Match", "*"}},
		{204, []string{"If-Match", `"1048577.gzip"`}}, {204, []string{"If-Match", `"5", junk, 1048577`}},
		{412, []string{"If-Match", `"1048578"`}}, {412, []string{"If-Match", `W/"1048577"`}}, {412, []string{"If-Match", ""}},
		{412, []string{"If-Match", `"1048577`}}, {412, []string{"If-Match", `"*"`}}, {412, []string{"If-Match", "01048577"}},
		{412, []string{"If-Match", `"`}}, {400, []string{"If-Match", strings.Repeat("1,", 64) + "1048577"}},
		{412, []string{"If-None-Match", "*"}}, {412, []string{"If-None-Match", "5, 1048577"}}, {204, []string{"If-None-Match", `"5"`}},
		{400, []string{"If-None-Match", `W/"1048577"`}}, {400, []string{"If-None-Match", ""}}, {400, []string{"If-None-Match", `"*"`}},
		{204, []string{"X-Riak-Vclock", current}}, {412, []string{"X-Riak-Vclock", noValue}}, {400, []string{"X-Riak-Vclock", ""}},
		{400, []string{"X-Riak-Vclock", vclock.EncodeContext(vclock.Clock{{Actor: vclock.Actor{Run: 7, Epoch: 1}, Counter: 1048577}}, bind)}},
		{400, []string{"X-Riak-Vclock", vclock.EncodeContext(register.VersionClock(1048577), bind+1)}},
		{204, []string{"X-Riak-If-Not-Modified", current}}, {409, []string{"X-Riak-If-Not-Modified", noValue}},
		{400, []string{"X-Riak-If-Not-Modified", "junk"}},
		{409, []string{"If-Match", "*", "X-Riak-If-Not-Modified", noValue}}, {412, []string{"If-Match", "*", "X-Riak-Vclock", noValue}},
		{400, []string{"If-Unmodified-Since", "Mon, 02 Jan 2090 15:04:05 GMT"}},
		{400, []string{versionHeader, firstVersion}},
	} {
		for _, method := range []string{"PUT", "POST", "DELETE"} {
			f.States[key] = before
			r := f.Write(method, ConsistentKey, "new", test.headers...)
			if changed := f.States[key].Version != before.Version; r.StatusCode != test.status || changed != (test.status == 204) {
				t.Errorf("%s %q: got %d %q, changed: %v; want %d", method, test.headers, r.StatusCode, ReadText(t, r), changed, test.status)
			}
			switch test.status {
			case 204:
				wantHeaderPairs(t, r, versionHeader, "1048578", outcomeHeader, "", WarningHeader, "")
			case 409, 412:
				wantHeaderPairs(t, r, versionHeader, firstVersion, "ETag", `"1048577"`, outcomeHeader, "not-applied")
			}
		}
	}
	WantResponse(t, Do(f, "PUT", ConsistentBucket+"/props", `{"props":{"require_context":true}}`, "Content-Type", "application/json"), 204, "")
	f.States[key] = before
	wantHeaderPairs(t, WantResponse(t, f.Write("PUT", ConsistentKey, "blind"), 428, "-"), versionHeader, firstVersion)
	WantResponse(t, f.Write("PUT", ConsistentKey, "new", "If-Match", firstVersion), 204, "")
	wantHeaderPairs(t, WantResponse(t, Do(f, "DELETE", ConsistentKey, ""), 204, ""), versionHeader, "1048579", "ETag", "")
	wantHeaderPairs(t, WantResponse(t, Do(f, "DELETE", ConsistentKey, ""), 404, "not found\n"),
		"X-Riak-Vclock", noValue, "X-Riak-Deleted", "", versionHeader, "", outcomeHeader, "not-applied")
	WantResponse(t, f.Write("PUT", ConsistentKey, "first"), 204, "")
}

func TestReadsOfALinearizableKey(t *testing.T) {
	f, value := NewRegisterAPI(t), strings.Repeat("text ", 1000)
	WantResponse(t, f.Write("PUT", ConsistentKey+"?returnbody=true", value, "X-Riak-Meta-A", "1"), 200, value)
	for _, test := range []struct {
		method, query string
		headers       []string
		status        int
		etag, body    string
	}{
		{"GET", "", nil, 200, `"1048577"`, value},
		{"HEAD", "", nil, 200, `"1048577"`, ""},
		{"GET", "", []string{"Accept-Encoding", "gzip"}, 200, `"1048577.gzip"`, ""},
		{"GET", "", []string{"Accept-Encoding", "gzip", "If-None-Match", `"1048577.gzip"`}, 304, `"1048577.gzip"`, ""},
		{"GET", "", []string{"If-None-Match", "5, 1048577"}, 304, `"1048577"`, ""},
		{"GET", "", []string{"If-Match", "1048577"}, 200, `"1048577"`, value},
		{"GET", "", []string{"If-Match", "5"}, 412, `"1048577"`, "precondition failed"},
		{"GET", "?vtag=1048577", nil, 200, `"1048577"`, value},
		{"GET", "?vtag=5", nil, 404, `"1048577"`, "vtag"},
		{"GET", "?format=json", nil, 200, `W/"1048577"`, `"etag":"\"1048577\"","version":"1048577"`},
		{"GET", "?format=json", []string{"If-None-Match", "1048577"}, 304, `W/"1048577"`, ""},
	} {
		r := Do(f, test.method, ConsistentKey+test.query, "", test.headers...)
		wantContains(t, r, test.status, test.body)
		wantHeaderPairs(t, r, "ETag", test.etag, versionHeader, firstVersion,
			"X-Cartwheel-Receipt", "replicas=2 primaries=2 fallbacks=0 durable=0 n=3 ring=17 consistency=linearizable rounds=1")
	}
	r := Do(f, "GET", ConsistentKey+"?r=9&consistency=eventual", "")
	wantHeaderPairs(t, WantResponse(t, r, 200, value), "x-riak-meta-a", "1", "Cache-Control", "no-store", WarningHeader,
		`Every request in a consistent bucket type is linearizable, so these parameters have no effect: "consistency", "r".`)
}

func TestRetriesOfALinearizableWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewRegisterAPI(t)
		for i, id := range [][]string{{"Idempotency-Key", "a"}, {"X-Cartwheel-Request-Id", strings.Repeat("ab", 16)}} {
			key, headers := fmt.Sprint(ConsistentKey, i), append(id, "If-None-Match", "*", "X-Cartwheel-Expires", "+30s")
			receipt := WantResponse(t, f.Write("PUT", key, "1", headers...), 204, "").Header.Get("X-Cartwheel-Receipt")
			time.Sleep(time.Second)
			// The receipt of the retry must have the expiry of the first attempt.
			wantHeaderPairs(t, WantResponse(t, f.Write("PUT", key, "1", headers...), 204, ""), versionHeader, firstVersion, "X-Cartwheel-Receipt", receipt)
			wantHeaderPairs(t, WantResponse(t, f.Write("PUT", key, "2", headers...), 422, "-"), outcomeHeader, "not-applied")
		}
		created := WantResponse(t, f.Write("POST", ConsistentBucket+"/keys", "1", "Idempotency-Key", "b"), 201, "").Header.Get("Location")
		wantHeaderPairs(t, f.Write("POST", ConsistentBucket+"/keys", "1", "Idempotency-Key", "b"), "Location", created, "ETag", `"1048577"`)
		WantResponse(t, Do(f, "GET", created, ""), 200, "1")
	})
}

func TestOutcomesOfFailedWrites(t *testing.T) {
	var causes []error
	for i := range 20 {
		causes = append(causes, fmt.Errorf("cause\n%d", i))
	}
	for _, test := range []struct {
		err           error
		status        int
		outcome, text string
	}{
		{&cas.UnavailableError{Causes: causes}, 503, "not-applied", "try again with the same Idempotency-Key"},
		{&cas.UnavailableError{Causes: causes, MayBeApplied: true}, 503, "unknown", "repeat the request with the same Idempotency-Key"},
		{errors.New("planted"), 503, "unknown", "Because: planted"},
		{nil, 409, "unknown", "read the key"},
	} {
		f := NewRegisterAPI(t)
		f.OnDo = func(cas.Request) (cas.Response, error) {
			return cas.Response{Result: register.Result{Outcome: register.Forgotten}}, test.err
		}
		for _, method := range []string{"PUT", "DELETE"} {
			r := f.Write(method, ConsistentKey, "1", "Idempotency-Key", "a")
			wantHeaderPairs(t, r, outcomeHeader, test.outcome)
			body := ReadText(t, r)
			if r.StatusCode != test.status || !strings.Contains(body, test.text) || strings.Count(body, "\n") > 6 ||
				(r.Header.Get("Retry-After") != "") != (test.status == 503) {
				t.Errorf("%s after %v: %d %q %v", method, test.err, r.StatusCode, body, r.Header)
			}
		}
		inJSON := `"outcome":"` + test.outcome + `"`
		wantContains(t, f.Write("PUT", ConsistentKey+"?returnbody=true&format=json", "1"), test.status, inJSON)
		wantContains(t, Do(f, "POST", ConsistentBucket+"/batch", `{"op":"delete","key":"k"}`, "Content-Type", "application/x-ndjson"), 200, inJSON)
	}
}

func TestTimeOfAnIDReachesTheKey(t *testing.T) {
	createdAt := time.Date(1999, 1, 1, 0, 0, 0, 0, time.UTC)
	id := fmt.Sprintf("%012x8ca79e%014x", createdAt.UnixMilli(), 1)
	since := createdAt.Add(-vclock.ClientClockMargin).UnixMilli()

	for _, test := range []struct {
		header, id string
		want       int64
	}{
		{"X-Cartwheel-Request-Id", id, since},
		{"Idempotency-Key", id, since},
		{"Idempotency-Key", id + "00", 0},
		{"Idempotency-Key", id[:31] + "x", 0},
		{"X-Cartwheel-Request-Id", strings.Replace(id, "8ca79e", "7ca79e", 1), 0},
	} {
		f := NewRegisterAPI(t)
		var got []int64
		f.OnDo = func(q cas.Request) (cas.Response, error) {
			got = append(got, q.Since)
			return cas.Response{Result: register.Result{Outcome: register.Forgotten}}, nil
		}

		for _, method := range []string{"PUT", "DELETE"} {
			WantResponse(t, f.Write(method, ConsistentKey, "1", test.header, test.id), 409, "-")
		}
		if len(got) != 2 || got[0] != test.want || got[1] != test.want {
			t.Errorf("%s: %s gives the times %v, want %d", test.header, test.id, got, test.want)
		}
	}
}

func TestOnlyAValidWriteCreatesTheConsistentType(t *testing.T) {
	f := NewRegisterAPI(t)
	batch := func(lines string) *http.Response {
		return Do(f, "POST", ConsistentBucket+"/batch?consistency=linearizable", lines, "Content-Type", "application/x-ndjson")
	}
	WantResponse(t, Do(f, "GET", ConsistentKey+"?consistency=linearizable", ""), 404, "not found\n")
	wantContains(t, Do(f, "GET", ConsistentKey+"?format=json", ""), 200, `"status":404,"code":"not_found","error":"not found","context":"`)
	WantResponse(t, Do(f, "DELETE", ConsistentKey, ""), 404, "not found\n")
	WantResponse(t, f.Write("PUT", ConsistentKey, "1", "If-Match", "7"), 412, "-")
	WantResponse(t, f.Write("PUT", ConsistentKey+"?w=x", "1"), 400, "-")
	for _, name := range []string{"If-None-Match", "If-Unmodified-Since", "X-Riak-Vclock", "X-Cartwheel-Expires", "X-Cartwheel-Request-Id", "Content-MD5"} {
		WantResponse(t, f.Write("PUT", ConsistentKey, "1", name, "junk"), 400, "-")
	}
	WantResponse(t, postJSON(f, ConsistentBucket+"/datatypes/k", "1"), 403, "-")
	wantContains(t, batch(`{"op":"put","key":"k","value":"1","expires":"junk"}`+"\n"+`{"op":"get","key":"k"}`), 200, `"status":404`)
	if f.Cluster.Set().HasType("consistent") {
		t.Fatal("a request without effect has created the type")
	}
	wantContains(t, batch(`{"op":"put","key":"k","value":"1"}`), 200, `"version":"1048577"`)
	WantResponse(t, Do(f, "GET", ConsistentBucket+"/datatypes/k", ""), 403, "-")

	g := NewAuthServer(t, auth.Require, 0)
	f = &RegisterAPI{Cluster: g.Cluster, Registers: fakecluster.NewRegisters()}
	g.API.Reconfigure(t, f.Configure)
	put := func(token string) *http.Response {
		return g.DoAs(token, "PUT", ConsistentKey, "1", "Content-Type", "text/plain")
	}
	wantContains(t, put("write"), 403, "Ask an administrator to create it once")
	WantResponse(t, put("admin"), 204, "")
	WantResponse(t, put("write"), 204, "")
}

func TestRequestsWaitForATypeThatIsBeingCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := NewRegisterAPI(t)
		f.ListType(false)
		wantHeaderPairs(t, WantResponse(t, f.Write("PUT", ConsistentKey, "1"), 503, "-"), outcomeHeader, "not-applied", "Retry-After", "1")
		wantHeaderPairs(t, WantResponse(t, Do(f, "GET", ConsistentKey, ""), 503, "-"), outcomeHeader, "")
		time.AfterFunc(100*time.Millisecond, func() { f.ListType(true) })
		WantResponse(t, f.Write("PUT", ConsistentKey, "1"), 204, "")
	})
}

func TestLinearizableGuardRejectsOrdinaryTypes(t *testing.T) {
	f := NewRegisterAPI(t)
	storedPlainType, err := props.ParseTypeChange("consistent", []byte(`{"props":{}}`))
	if err == nil {
		_, err = f.Cluster.Table.Apply(storedPlainType)
	}
	if err != nil {
		t.Fatal(err)
	}

	requests := []string{"GET /riak/b/k?", "GET /riak/b?", "GET /buckets/b/counters/k?", "POST /buckets/b/counters/k?",
		"GET /types/sets/buckets/b/datatypes/k?", "GET /cluster/explain?bucket=b&key=k&", "PUT /types/t/props?"}
	for _, root := range []string{"/buckets/b", ConsistentBucket, "/types/unknown/buckets/b"} {
		for _, rest := range []string{"GET %s/keys/k?", "PUT %s/keys/k?", "DELETE %s/keys/k?", "POST %s/keys?", "POST %s/batch?", "GET %s/keys?keys=true&", "GET %s/props?"} {
			requests = append(requests, fmt.Sprintf(rest, root))
		}
	}
	for _, request := range requests {
		method, target, _ := strings.Cut(request, " ")
		r := Do(f, method, target+"consistency=linearizable", "1", "Content-Type", "application/x-ndjson")
		if body := ReadText(t, r); r.StatusCode != 400 || !strings.Contains(body, "requires a consistent bucket type") {
			t.Errorf("%s: got %d %q", request, r.StatusCode, body)
		}
	}
	wantContains(t, Do(f, "POST", "/buckets/b/batch", `{"op":"delete","key":"k","if_match":"7"}`, "Content-Type", "application/x-ndjson"),
		200, `"status":400,"code":"invalid_body","error":"the fields \"if_match\"`)
}

func TestLinearizableBatch(t *testing.T) {
	tests := []struct{ line, want string }{
		{`"op":"put","value":"1","if_none_match":"*"`, "200 1048577  1"},
		{`"op":"put","value":"2","if_none_match":"*"`, "412 1048577 not-applied "},
		{`"op":"put","value":"2","if_match":""`, "412 1048577 not-applied "},
		{`"op":"put","value":"2","if_match":null`, "400   "},
		{`"op":"put","value":"2","if_match":1048577`, "400   "},
		{`"op":"put","value":"2","context":""`, "400   "},
		{`"op":"get","if_match":"1048577"`, "400   "},
		{`"op":"update","update":1`, "403   "},
		{`"op":"put","value":"3","if_match":"1048577"`, "200 1048578  3"},
		{`"op":"get"`, "200 1048578  3"},
		{`"op":"delete","if_match":"1048578"`, "204 1048579  "},
		{`"op":"delete"`, "404  not-applied "},
		{`"op":"get"`, "404   "},
	}
	var lines string
	for _, test := range tests {
		lines += `{"key":"k",` + test.line + "}\n"
	}
	results := json.NewDecoder(Do(NewRegisterAPI(t), "POST", ConsistentBucket+"/batch?returnbody=true", lines, "Content-Type", "application/x-ndjson").Body)
	for _, test := range tests {
		var r struct {
			Status                  int
			Version, Outcome, Value string
		}
		err := results.Decode(&r)
		if got := fmt.Sprintf("%d %s %s %s", r.Status, r.Version, r.Outcome, r.Value); err != nil || got != test.want {
			t.Errorf("%s: got %q, %v; want %q", test.line, got, err, test.want)
		}
	}
}

func TestCausesAreShortAndDistinct(t *testing.T) {
	failure := &cas.UnavailableError{}
	for _, text := range []string{"no majority", "member n3: no majority", "member n3: member n2: transport: timeout",
		"member n3: member n1: transport: unreachable", "member n2: transport: unreachable", "member n4: member n4: disk full", "no majority"} {
		failure.Causes = append(failure.Causes, errors.New(text))
	}
	f := NewRegisterAPI(t)
	f.OnDo = func(cas.Request) (cas.Response, error) { return cas.Response{}, failure }
	_, got, _ := strings.Cut(ReadText(t, f.Write("PUT", ConsistentKey, "1")), "\n")
	if want := "Because: no majority\nBecause: members n2, n1: unreachable\nBecause: member n4: disk full\n"; got != want {
		t.Errorf("the causes are %q, want %q", got, want)
	}
}

func TestSessionTokenIsNotAVersionContext(t *testing.T) {
	r := NewRegisterAPI(t).Write("PUT", ConsistentKey, "1", "X-Riak-Vclock", vclock.EncodeSession(nil, 1))
	wantContains(t, r, 400, "is a session token")
}
