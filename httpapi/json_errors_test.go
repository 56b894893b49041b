package httpapi_test

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/server/auth"
	. "cartwheel/internal/testkit/apitest"
)

func TestEveryErrorIsJSONOnRequest(t *testing.T) { inBothAPIs(t, testEveryErrorIsJSONOnRequest) }

func testEveryErrorIsJSONOnRequest(t *testing.T, prefix string) {
	open := NewCluster(t).NewAPI(t)
	faults := []struct {
		name          string
		server        http.Handler
		method, query string
		variable      string // the value of all variables in the path
		headers       []string
	}{
		{name: "missing key or invalid body", server: open, variable: "default"},
		{name: "unknown type", server: open, variable: "unknown"},
		{name: "built-in type", server: open, variable: "sets"},
		{name: "long names", server: open, variable: strings.Repeat("x", 5000)},
		{name: "invalid parameters", server: open, variable: "default", query: "?r=x&timeout=x"},
		{name: "failed condition", server: open, variable: "default", headers: []string{"If-Match", `"x"`}},
		{name: "foreign origin", server: open, variable: "default", headers: []string{"Origin", "http://other.example"}},
		{name: "method without a route", server: open, variable: "default", method: "TRACE"},
		{name: "unknown method", server: open, variable: "default", method: "PATCH"},
		{name: "no token", server: NewAuthServer(t, auth.Require, 0), variable: "default"},
	}
	variables := regexp.MustCompile(`\{[^}]+\}`)
	paths := describedAPI(t, open).Paths.Map()
	for _, fault := range faults {
		failed := 0
		for path, item := range paths {
			// The console's files are for browsers, and net/http evaluates their conditions.
			if strings.HasPrefix(path, "/ui") && fault.name == "failed condition" {
				continue
			}
			for method := range item.Operations() {
				if fault.method != "" {
					method = fault.method
				}
				target := prefix + variables.ReplaceAllString(path, fault.variable) + fault.query
				headers := append([]string{"Accept", "application/json", "Content-Type", "application/json"}, fault.headers...)
				if prefix != "" {
					headers[1] = "text/plain"
				}
				r := Do(fault.server, method, target, "{", headers...)
				if r.StatusCode < 400 {
					continue
				}
				failed++
				var document struct{ Error, Code string }
				body := ReadText(t, r)
				hasMessage := json.Unmarshal([]byte(body), &document) == nil && document.Error != "" && (document.Code != "") == (prefix != "")
				if r.Header.Get("Content-Type") != "application/json" || method != "HEAD" && !hasMessage {
					t.Errorf("%s: %s %s returned %d %.100q", fault.name, method, path, r.StatusCode, body)
				}
			}
		}
		if failed == 0 {
			t.Errorf("%s: no request failed", fault.name)
		}
	}
}

func TestErrorsStayTextUnlessJSONIsPreferred(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for _, accept := range []string{
		"", "*/*", "multipart/mixed, */*;q=0.5", "multipart/mixed, application/json, */*;q=0.5",
		"multipart/mixed, application/json;q=0.7, */*;q=0.5", "application/json, text/plain, */*", "application/json;q=0",
	} {
		WantResponse(t, Do(a, "GET", KeyPath, "", "Accept", accept), 404, "not found\n")
	}
	WantResponse(t, Do(a, "GET", KeyPath, "", "Accept", "application/json, */*;q=0.5"), 404, `{"error":"not found"}`+"\n")
	WantMatch(t, Do(a, "GET", KeyPath+"?r=4", "", "Accept", "application/json"), 400, `(?s)^\{"error":"Specified w/dw/pw.*The quorum r=4 .*`)
}

func TestErrorOfAProfileIsJSONOnRequest(t *testing.T) {
	r := NewAuthServer(t, auth.Require, 0).DoAs("admin", "GET", "/debug/pprof/heap?seconds=1&debug=1", "", "Accept", "application/json")
	WantMatch(t, r, 400, `^\{"error":"seconds and debug`)
}
