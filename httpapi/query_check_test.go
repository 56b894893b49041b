package httpapi_test

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"cartwheel/internal/server/web"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
)

func TestQueryWarnings(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	for request, want := range map[string]string{
		"PUT " + KeyPath + "?timeot=3":               `"timeot" is not a parameter and was ignored; did you mean timeout?`,
		"GET " + KeyPath + "?W=3":                    `did you mean r?`,
		"GET " + KeyPath + "?consistancy=quorum":     `did you mean consistency?`,
		"GET " + KeyPath + "?sloppy=false":           `did you mean sloppy_quorum?`,
		"GET " + KeyPath + "?colour=red&r=x":         `"colour" is not a parameter and was ignored.`,
		"PUT /riak/b/k?return-body=true":             `did you mean returnbody?`,
		"HEAD " + KeyPath + "?w=3":                   `"w" has no effect on a read; did you mean r?`,
		"PUT " + KeyPath + "?r=3":                    `"r" has no effect on an unconditional write`,
		"PUT " + KeyPath + "?rw=1":                   `"rw" has no effect on a write.`,
		"PUT " + KeyPath + "?w=1&w=3":                `"w" is given more than once`,
		"PUT " + KeyPath + "?returnbody=ture":        `did you mean returnbody=true?`,
		"PUT " + KeyPath + "?format=json":            `"format" has no effect on a write without returnbody=true.`,
		"PUT " + KeyPath + "?resolve=lww":            `"resolve" has no effect on a write without returnbody=true.`,
		"GET " + KeyPath + "?format=xml":             `The format "xml" is unknown`,
		"DELETE " + KeyPath + "?returnbody=true":     `"returnbody" has no effect on a delete.`,
		"DELETE " + KeyPath + "?rw=1&w=2":            `"rw" has no effect when r or w is given.`,
		"POST /buckets/b/keys?vtag=x":                `"vtag" has no effect on a write.`,
		"GET /buckets":                               `add buckets=true`,
		"GET /riak":                                  `add buckets=true`,
		"GET /types/default/buckets?keys=true":       `"keys" has no effect on a list of buckets. No buckets were listed`,
		"GET /buckets/b/keys":                        `add keys=true`,
		"GET /riak/b?prefix=a":                       `add keys=true`,
		"GET /buckets/b/keys?keys=true&limt=1":       `did you mean limit?`,
		"PUT /buckets/b/props?w=1":                   `send it in the JSON body`,
		"GET /types?limit=1":                         `"limit" has no effect`,
		"GET /cluster/explain?buckt=b":               `did you mean bucket?`,
		"GET " + KeyPath + "?%0d%0aSet-Cookie:%ff=1": `"\r\nSet-Cookie:\xff" is not`,
	} {
		for range 3 { // A repeated query comes from the cache.
			if got := DoRequest(a, request).Header.Get(WarningHeader); strings.Count(got, want) != 1 {
				t.Errorf("%s: the warning is %q, want %q in it once", request, got, want)
			}
		}
	}
}

func TestQueriesWithoutWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewCluster(t).NewAPI(t)
		for _, request := range []string{
			"GET " + KeyPath + "?r=1&pr=1&basic_quorum=true&notfound_ok=false&timeout=5000",
			"GET " + KeyPath + "?%72=1&&w=default&returnbody=false&_=17&format=json",
			"PUT " + KeyPath + "?w=3&dw=quorum&pw=one&sync_on_write=all&asis=false&returnbody=",
			"PUT " + KeyPath + "?returnbody=True&resolve=lww&format=json",
			"DELETE " + KeyPath + "?rw=default&r=default&w=default&dw=default&pr=default&pw=default",
			"GET /buckets?buckets=stream&timeout=5000",
			"GET /buckets?buckets=false",
			"GET /buckets/b/keys?keys=stream&props=false&chunked=true",
			"GET /buckets/b/props?props=true&keys=false",
			"PUT /buckets/b/props?timeout=5000",
			"GET /riak/b",
			"GET /riak/b?props=true&keys=false",
			"GET /ping?anything=1",
		} {
			if got := DoRequest(a, request).Header.Get(WarningHeader); got != "" {
				t.Errorf("%s: unexpected warning %q", request, got)
			}
		}
		if got := DoRequest(a, "PUT "+KeyPath+"?r=3", "If-None-Match", "*").Header.Get(WarningHeader); strings.Contains(got, `"r"`) {
			t.Errorf("a conditional write uses r, but the warning is %q", got)
		}
	})
}

// Every query parameter that openapi.yaml documents for a route is in the rules of the route.
func TestQueryRulesHaveDocumentedParameters(t *testing.T) {
	longtest.Heavy(t)
	a := NewCluster(t).NewAPI(t)
	routes := a.Router.Routes()
	for path, item := range describedAPI(t, a).Paths.Map() {
		for method, operation := range item.Operations() {
			act := routes[path][method]
			if act.Query == nil && (act.Op == web.OpProps || act.Op == web.OpList) && method != http.MethodDelete {
				t.Errorf("%s %s has no rules", method, path)
			}
			for _, name := range parameterNames(operation.Parameters, "query") {
				if act.Query != nil && !slices.Contains(act.Query.Names, name) {
					t.Errorf("%s %s warns about its parameter %s", method, path, name)
				}
			}
		}
	}
}

func TestWarningIsBoundedAndPrintable(t *testing.T) {
	var query strings.Builder
	for i := range 200 {
		fmt.Fprintf(&query, "%d%s=1&", i, url.QueryEscape(strings.Repeat("\xff\n", 100)))
	}
	got := Do(NewCluster(t).NewAPI(t), "GET", KeyPath+"?"+query.String(), "").Header.Get(WarningHeader)
	if got == "" || len(got) > maxWarningBytes || strings.ContainsFunc(got, func(r rune) bool { return r < ' ' || r > '~' }) {
		t.Errorf("the warning has %d bytes: %.2000q", len(got), got)
	}
	c := &web.Context{ResponseWriter: &nopWriter{header: http.Header{}}}
	for range 100 {
		c.Warn("This is a sentence.")
	}
	if n := len(c.Header().Get(WarningHeader)); n > maxWarningBytes {
		t.Errorf("the warning has %d bytes", n)
	}
}
