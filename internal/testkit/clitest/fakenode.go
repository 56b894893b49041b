package clitest

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
)

// FakeNode is an in-memory node that stores objects as the HTTP API specifies: a write without the
// current context adds a sibling, except that a /v1 PUT without any context replaces all values. Mu guards the other fields.
type FakeNode struct {
	Mu      sync.Mutex
	Objects map[string]*FakeObject // by escaped path, without /v1
	Puts    []*http.Request        // the puts received, without their bodies
	Batches []int                  // the number of lines in each batch
	// PingStatus is the status for /ping, where 0 means 200. A client pings whenever a response is
	// late, so pings bypass Intercept.
	PingStatus int
	// Intercept, if set, may respond to a request instead of the node, and reports whether it did.
	// It is called with Mu held.
	Intercept func(w http.ResponseWriter, r *http.Request, body []byte) bool
}

type FakeObject struct {
	Context string
	values  []fakeValue
}

type fakeValue struct {
	header http.Header
	id     string
	body   []byte
}

// FakeReceipt is the receipt in every response of a FakeNode.
const FakeReceipt = "replicas=2 primaries=2 fallbacks=0 durable=2 n=3 ring=17"

// StartFakeNode starts a FakeNode, and points CARTWHEEL_ENDPOINT to it until the test finishes.
func StartFakeNode(t *testing.T) *FakeNode {
	t.Helper()
	f := &FakeNode{Objects: map[string]*FakeObject{}}
	startNode(t, f.ServeHTTP)
	return f
}

// ServeHTTP handles /ping, batches, and requests for single objects. It records the size of each
// batch in f.Batches.
func (f *FakeNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if r.URL.Path == "/ping" {
		w.WriteHeader(cmp.Or(f.PingStatus, http.StatusOK))
		return
	}
	if root, ok := strings.CutSuffix(r.URL.EscapedPath(), "/batch"); ok && r.Method == http.MethodPost {
		f.Batches = append(f.Batches, bytes.Count(body, []byte("\n")))
		for line := range bytes.Lines(body) {
			f.serveBatchLine(w, r, root, line)
		}
		return
	}
	f.serveObject(w, r, body)
}

// serveBatchLine handles one line of a batch as if it were a single PUT, or a HEAD for a get. f.Mu must be held.
func (f *FakeNode) serveBatchLine(w http.ResponseWriter, r *http.Request, root string, line []byte) {
	var l struct {
		Op, Key, Value, Base64, Context string
		ContentType                     string `json:"content_type"`
		RequestID                       string `json:"request_id"`
		Meta                            map[string]string
	}
	if err := json.Unmarshal(line, &l); err != nil {
		panic(err)
	}
	body := []byte(l.Value)
	if l.Base64 != "" {
		body, _ = base64.StdEncoding.DecodeString(l.Base64)
	}
	one := httptest.NewRequest(http.MethodPut, root+"/keys/"+url.PathEscape(l.Key)+"?"+r.URL.RawQuery, nil)
	one.Header = http.Header{"Content-Type": {l.ContentType}, "X-Riak-Vclock": {l.Context}, "X-Cartwheel-Request-Id": {l.RequestID}}
	for name, value := range l.Meta {
		one.Header.Set("X-Riak-Meta-"+name, value)
	}
	if l.Op == "get" {
		one.Method = http.MethodHead
	}
	response := httptest.NewRecorder()
	f.serveObject(response, one, body)
	out := map[string]any{"key": l.Key, "status": response.Code, "error": response.Body.String(), "receipt": FakeReceipt}
	if code := response.Header().Get("X-Cartwheel-Error-Code"); code != "" {
		out["code"] = code
	}
	if outcome := response.Header().Get("X-Cartwheel-Outcome"); outcome != "" {
		out["outcome"] = outcome
	}
	if o := f.Objects[objectPath(one)]; o != nil && (l.Op == "get" || len(o.values) == 1) {
		out["context"] = o.Context
		if l.Op == "get" && response.Code < http.StatusBadRequest {
			o.addValues(out)
		}
	}
	err := json.NewEncoder(w).Encode(out)
	if err != nil {
		panic(err)
	}
}

// addValues adds the object's values to the result of a get in a batch.
func (o *FakeObject) addValues(result map[string]any) {
	var siblings []map[string]any
	for _, v := range o.values {
		siblings = append(siblings, map[string]any{"content_type": v.header.Get("Content-Type"), "base64": v.body})
	}

	if len(siblings) == 1 {
		maps.Copy(result, siblings[0])
	} else {
		result["siblings"] = siblings
	}
}

// serveLoadStart handles the requests with which a load starts, and reports whether r is one. f.Mu must be held.
func (f *FakeNode) serveLoadStart(w http.ResponseWriter, r *http.Request) bool {
	body := `{"cluster":"fake"}`
	switch path := objectPath(r); {
	case path == "/cluster", path == "/cluster/reaping":
	case r.Method == http.MethodGet && strings.HasSuffix(path, "/keys") && r.URL.Query().Get("limit") == "1":
		body = `{"keys":[]}`
		for name, o := range f.Objects {
			if key, isInBucket := strings.CutPrefix(name, path+"/"); isInBucket && len(o.values) > 0 {
				body = fmt.Sprintf(`{"keys":[%q]}`, key)
			}
		}
	default:
		return false
	}

	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Cartwheel-Receipt", FakeReceipt)
	_, _ = io.WriteString(w, body)
	return true
}

// serveObject handles one request for an object. f.Mu must be held.
func (f *FakeNode) serveObject(w http.ResponseWriter, r *http.Request, body []byte) {
	if f.Intercept != nil && f.Intercept(w, r, body) || f.serveLoadStart(w, r) {
		return
	}
	w.Header().Set("X-Cartwheel-Receipt", FakeReceipt)
	o := f.Objects[objectPath(r)]
	if o == nil {
		o = &FakeObject{}
		f.Objects[objectPath(r)] = o
	}
	switch r.Method {
	case http.MethodPut, http.MethodPost:
		f.Puts = append(f.Puts, r)
		o.put(r, body)
		w.WriteHeader(http.StatusNoContent)
	case http.MethodDelete:
		if len(o.values) == 0 {
			o.notFound(w)
			return
		}
		o.values, o.Context = nil, o.Context+"d"
		w.WriteHeader(http.StatusNoContent)
	default:
		o.get(w, r)
	}
}

// objectPath returns the index of a request's object in FakeNode.Objects.
func objectPath(r *http.Request) string { return strings.TrimPrefix(r.URL.EscapedPath(), "/v1") }

// put adds body as a sibling, or replaces all values. It ignores a repeated request id.
func (o *FakeObject) put(r *http.Request, body []byte) {
	id := r.Header.Get("X-Cartwheel-Request-Id")
	for _, v := range o.values {
		if v.id == id {
			return
		}
	}
	context := r.Header.Get("X-Riak-Vclock")
	if context == o.Context || context == "" && strings.HasPrefix(r.URL.Path, "/v1/") {
		o.values = nil
	}
	h := http.Header{"Content-Type": r.Header["Content-Type"], "Etag": {fmt.Sprintf(`"v%d"`, len(o.values)+1)}}
	for name, values := range r.Header {
		if strings.HasPrefix(name, "X-Riak-Meta-") {
			h[name] = values
		}
	}
	o.values = append(o.values, fakeValue{h, id, body})
	o.Context += "c"
}

// notFound responds with 404. If the object has a causal context, it adds the headers of a
// tombstone.
func (o *FakeObject) notFound(w http.ResponseWriter) {
	if o.Context != "" {
		w.Header().Set("X-Riak-Vclock", o.Context)
		w.Header().Set("X-Riak-Deleted", "true")
	}
	w.WriteHeader(http.StatusNotFound)
	_, _ = io.WriteString(w, "not found\n")
}

// get responds with the object's only value, with 300 and a multipart body for siblings, or with
// 404. The vtag parameter selects one sibling.
func (o *FakeObject) get(w http.ResponseWriter, r *http.Request) {
	values := o.values
	if tag := r.URL.Query().Get("vtag"); tag != "" {
		values = nil
		for _, v := range o.values {
			if v.header.Get("Etag") == `"`+tag+`"` {
				values = append(values, v)
			}
		}
	}
	if len(values) == 0 {
		o.notFound(w)
		return
	}
	w.Header().Set("X-Riak-Vclock", o.Context)
	if len(values) == 1 {
		for name, vs := range values[0].header {
			w.Header()[name] = vs
		}
		_, _ = w.Write(values[0].body)
		return
	}
	w.Header().Set("Content-Type", "multipart/mixed; boundary=XyZ")
	w.WriteHeader(http.StatusMultipleChoices)
	var b bytes.Buffer
	for _, v := range values {
		fmt.Fprintf(&b, "\r\n--XyZ\r\nContent-Type: %s\r\nEtag: %s\r\n\r\n%s", v.header.Get("Content-Type"), v.header.Get("Etag"), v.body)
	}
	fmt.Fprintf(&b, "\r\n--XyZ--\r\n")
	_, _ = w.Write(b.Bytes())
}

// Values returns the bodies of all siblings of the object at the escaped URL path.
func (f *FakeNode) Values(path string) []string {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	var out []string
	if o := f.Objects[path]; o != nil {
		for _, v := range o.values {
			out = append(out, string(v.body))
		}
	}
	return out
}
