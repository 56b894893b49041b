package clitest

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/testkit/rawhttp"
)

// StartServer serves h on a loopback port until the test finishes. The server closes each connection after one response,
// because net/http keeps reading from an idle connection, which would stop the virtual time of [Run] forever.
func StartServer(t *testing.T, h http.Handler) *httptest.Server {
	srv := httptest.NewUnstartedServer(h)
	srv.Config.SetKeepAlivesEnabled(false)
	srv.Start()
	t.Cleanup(srv.Close)
	return srv
}

// startNode serves h as a node, and points CARTWHEEL_ENDPOINT to it until the test finishes.
func startNode(t *testing.T, h http.HandlerFunc) {
	t.Setenv(config.EndpointVariable, StartServer(t, rawhttp.AsNode(h)).URL)
}

// ServeJSON starts a stub node that responds to path with body and to all other paths with 404, and
// points CARTWHEEL_ENDPOINT to it.
func ServeJSON(t *testing.T, path, body string) {
	t.Helper()
	startNode(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		// Ignore the timeout parameter and the type parameter that follows it.
		got, _, _ := strings.Cut(r.RequestURI, "&timeout=")
		if got, _, _ = strings.Cut(got, "?timeout="); got != path {
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, `{"error":"there is no `+got+`"}`)
			return
		}
		_, _ = io.WriteString(w, body)
	})
}

const (
	// HealthyStatus is a response of GET /cluster for a healthy cluster.
	HealthyStatus = `{"ring_version":1,"node":"n1","ready":true,"settled":true,"members":[{"name":"n1","status":"member","alive":true}],
		"verdict":{"state":"well","text":"healthy: fine","findings":[]}}`
	RepairingStatus = `{"ring_version":1,"node":"n1","ready":true,"settled":true,"members":[{"name":"n1","status":"member","alive":true}],
		"verdict":{"state":"mending","text":"n2 lacks 7 writes; wait","findings":[{"state":"mending","kind":"behind","member":"n2","what":"n2 lacks 7 writes","do":"wait"}]}}`
	DegradedStatus = `{"ring_version":1,"node":"n1","ready":true,"settled":true,"fenced":"full","members":[{"name":"n1","status":"member","alive":true}],
		"verdict":{"state":"trouble","text":"n2 is \u001b[31maway; start it","findings":[
		{"state":"trouble","kind":"away","member":"n2","since":"2026-01-01T00:00:00Z","what":"n2 is \u001b[31maway","do":"start it"},
		{"state":"mending","kind":"behind","member":"n2","what":"n2 lacks 7 writes","do":"wait"}]}}`
)

// SamplePlan is the plan of a membership change in which n4 joins.
const SamplePlan = `{"members":[{"name":"n1","weight":1,"before":16,"after":8,"fair":8,"out":8},{"name":"n4","zone":"b","weight":1,"after":8,"fair":8,"in":8}],
	"copies":8,"least":8,"zones":[16],"risks":["n4 is \u001b[31mnew"]}`

// ServeChanges is ServeChangesWithPlan with SamplePlan.
func ServeChanges(t *testing.T, status int, response, change string) *[]string {
	t.Helper()
	return ServeChangesWithPlan(t, SamplePlan, status, response, change)
}

// ServeChangesWithPlan starts a stub node for membership changes, and points CARTWHEEL_ENDPOINT to
// it. The stub responds to a GET with change, to a request for a plan with plan, and to any other
// request with status and response. The result records those other requests.
func ServeChangesWithPlan(t *testing.T, plan string, status int, response, change string) *[]string {
	t.Helper()
	requests := &[]string{}
	startNode(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, change)
		case strings.Contains(string(body), `"plan":true`):
			_, _ = io.WriteString(w, plan)
		default:
			*requests = append(*requests, strings.TrimPrefix(r.URL.Path, "/cluster/change")+string(body))
			w.WriteHeader(status)
			_, _ = io.WriteString(w, response)
		}
	})
	return requests
}

// ServeBucket starts a stub node that lists the keys, and points CARTWHEEL_ENDPOINT to it. props is
// the bucket's resolve property. The value of each key is the key itself, unless response returns its
// object, or an object without a key, which is the error of the list. A list that overrides the rule
// lww gets the value "alone".
func ServeBucket(t *testing.T, keys []string, props string, response func(key string) string) {
	t.Helper()
	var mu sync.Mutex
	startNode(t, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/cluster"):
			_, _ = io.WriteString(w, `{"cluster":"stub"}`)
			return
		case strings.HasSuffix(r.URL.Path, "/props"):
			_, _ = fmt.Fprintf(w, `{"props":{"resolve":%q}}`, props)
			return
		}

		first, _ := slices.BinarySearch(keys, r.FormValue("start"))
		if r.FormValue("values") != "true" {
			names, err := json.Marshal(keys[first:])
			if err != nil {
				panic(err)
			}
			_, _ = fmt.Fprintf(w, `{"keys":%s}{"keys":[]}`, names)
			return
		}

		for _, key := range keys[first:] {
			mu.Lock()
			object := response(key)
			mu.Unlock()

			value := key
			if props == "lww" && r.FormValue("resolve") == "siblings" {
				value = "alone"
			}
			if object == "" {
				object = fmt.Sprintf(`{"key":%q,"status":200,"context":"c","content_type":"text/plain; charset=utf-8","value":%q}`, key, value)
			}

			if !strings.HasPrefix(object, `{"key"`) {
				_, _ = io.WriteString(w, object)
				return
			}
			_, _ = fmt.Fprintf(w, `{"objects":[%s]}`, object)
		}
		_, _ = io.WriteString(w, `{"objects":[]}`)
	})
}

// PreviousGapWarning is the warning with which a node of the PreviousRelease sends a list that may miss writes.
const PreviousGapWarning = "The members that could not be read are enough for a write quorum, so this request can miss writes and deletes " +
	`that only they have; repeat it when "cartwheel status" shows a healthy cluster.`

// Gaps is the JSON member with which a partial list ends.
const Gaps = `"gaps":[{"partition":3,"reason":"n3 is down"}]`

// RefuseUnlessPartial responds as a node does if a list could miss writes. It returns false, and sends nothing, for a partial list.
func RefuseUnlessPartial(w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Query().Get("partial") == "true" {
		return false
	}
	w.Header().Set("X-Cartwheel-Error-Code", "may_miss_writes")
	http.Error(w, "n3 is down; add partial=true to accept that", http.StatusServiceUnavailable)
	return true
}

// ServeProperties starts a stub node and points CARTWHEEL_ENDPOINT to it. The stub serves fixed
// properties for any bucket or type, fixed lists of types, buckets and keys, and a healthy status.
// last records the method, path and body of the most recent write.
func ServeProperties(t *testing.T) (last *string) {
	last = new(string)
	startNode(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case r.URL.Path == "/types":
			_, _ = io.WriteString(w, `{"types":["default","t"]}`)
		case r.Method == http.MethodGet && r.URL.Query().Has("buckets"):
			_, _ = io.WriteString(w, `{"buckets":["fig","fruit"]}{"buckets":[]}`)
		case r.Method == http.MethodGet && r.URL.Path == "/cluster":
			_, _ = io.WriteString(w, HealthyStatus)
		case r.Method == http.MethodGet && r.URL.Query().Has("keys"):
			_, _ = io.WriteString(w, `{"keys":["apple","a%1B"]}{"keys":[]}`)
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `{"props":{"allow_mult":true,"n_val":3,"w":"quorum"}}`)
		default:
			body, _ := io.ReadAll(r.Body)
			*last = r.Method + " " + r.URL.Path + " " + string(body)
			w.WriteHeader(http.StatusNoContent)
		}
	})
	return last
}

// StartBenchNode starts a fake one-node cluster that accepts every write and finds every key, and
// makes it the endpoint. If status is not 0, object requests get that status instead. The result
// counts the object requests.
func StartBenchNode(t *testing.T, status int) *atomic.Int64 {
	t.Helper()
	objects := &atomic.Int64{}
	startNode(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case r.URL.Path == "/cluster":
			_, _ = io.WriteString(w, `{"cluster":"c","node":"n1","ready":true,"n":3,"partitions":64,"version":"v1","durability":"os","cores":2,"members":[{"name":"n1","alive":true}]}`)
		case r.URL.Path == "/cluster/routes":
			_, _ = io.WriteString(w, `{"ring_version":1,"members":[{"name":"n1","id":"a1","http":"`+r.Host+`"}],"owners":[[0]]}`)
		case strings.HasSuffix(r.URL.Path, "/props") && r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `{"props":{"allow_mult":false,"n_val":1}}`)
		case strings.HasSuffix(r.URL.Path, "/props"):
			w.WriteHeader(http.StatusNoContent)
		case r.URL.Query().Has("confirm"):
			_, _ = io.WriteString(w, `{"done":true}`)
		case strings.HasPrefix(r.URL.Path, "/buckets/"):
			objects.Add(1)
			w.Header().Set("X-Cartwheel-Receipt", "n=3")
			if status != 0 {
				w.WriteHeader(status)
			} else if r.Method == http.MethodPut {
				w.WriteHeader(http.StatusNoContent)
			} else {
				_, _ = io.WriteString(w, "value")
			}
		default:
			http.NotFound(w, r)
		}
	})
	return objects
}
