package operations

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"

	"cartwheel/client"
)

// fakeRiak is an HTTP server that responds to reads like Riak KV 3.2. It has the bucket types
// default and shop, and the types in riakDataTypes.
type fakeRiak struct {
	t   *testing.T
	url string

	mu           sync.Mutex
	objects      map[client.Key][]riakValue
	failingLists int // the number of upcoming lists that end with an error
	reads        int // the number of object reads so far
	failsAfter   int // the number of reads after which all reads fail, or 0 for no limit
}

// riakValue is one sibling of a Riak object. Each line of its header ends with a line feed.
type riakValue struct{ header, body string }

// riakDataTypes has the data type of each bucket type that has one.
var riakDataTypes = map[string]string{"hits": "counter", "tags": "set", "seen": "gset", "maps": "map", "visitors": "hll", "taken": "set"}

// riakTyped returns an object that stands for a value of a data type, or for a counter of Riak 1.4. In
// place of Riak's binary encoding, it has the first byte of that encoding and the value as JSON.
func riakTyped(dataType, value string) riakValue {
	return riakValue{"Content-Type: application/riak_" + dataType + "\n", "E" + value}
}

func riakText(body string) riakValue { return riakValue{"Content-Type: text/plain\n", body} }

var riakTombstone = riakValue{header: "Content-Type: application/octet-stream\nX-Riak-Deleted: true\n"}

func startFakeRiak(t *testing.T) *fakeRiak {
	s := &fakeRiak{t: t, objects: map[client.Key][]riakValue{}}
	srv := httptest.NewServer(s)
	t.Cleanup(srv.Close)
	s.url = srv.URL
	return s
}

func (s *fakeRiak) withLock(do func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	do()
}

func (s *fakeRiak) set(typ, bucket, key string, values ...riakValue) {
	s.withLock(func() { s.objects[client.Key{Type: typ, Bucket: bucket, Key: key}] = values })
}

func (s *fakeRiak) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Header.Get("Authorization") != "" {
		s.t.Errorf("Riak got a token with %s", r.URL)
	}
	w.Header().Set("Server", "MochiWeb/1.1 WebMachine/1.10.9 (cafe not found)")
	var path []string
	for segment := range strings.SplitSeq(r.URL.EscapedPath()[1:], "/") {
		name, err := url.QueryUnescape(segment) // Riak decodes a plus as a space.
		if err != nil || r.Method != http.MethodGet {
			s.t.Errorf("Riak got %s %s", r.Method, r.URL)
		}
		path = append(path, name)
	}
	typ := ""
	if len(path) > 2 && path[0] == "types" {
		typ, path = path[1], path[2:]
	}
	props, known := map[string]string{
		"": `"allow_mult":false`, "shop": `"allow_mult":true,"pw":2,"precommit":[{"mod":"m","fun":"f"}]`,
		"strong": `"allow_mult":false,"consistent":true`,
	}[typ]
	if dataType := riakDataTypes[typ]; dataType != "" {
		props, known = fmt.Sprintf(`"allow_mult":true,"hll_precision":12,"datatype":%q`, dataType), true
	}
	switch {
	case known && len(path) == 4 && (path[2] == "datatypes" && riakDataTypes[typ] != "" || path[2] == "counters" && typ == ""):
		s.serveTyped(w, client.Key{Type: typ, Bucket: path[1], Key: path[3]})
	case known && len(path) == 4 && path[2] == "keys":
		s.serveObject(w, r, client.Key{Type: typ, Bucket: path[1], Key: path[3]})
	case known && path[len(path)-1] == "props":
		fmt.Fprintf(w, `{"props":{%s,"last_write_wins":false,"n_val":3,"r":"quorum","postcommit":[]}}`, props)
	case known && r.FormValue("buckets") == "stream":
		s.serveList(w, "buckets", func(k client.Key) (string, bool) { return k.Bucket, k.Type == typ })
	case known && r.FormValue("keys") == "stream":
		s.serveList(w, "keys", func(k client.Key) (string, bool) { return k.Key, k.Type == typ && k.Bucket == path[1] })
	default:
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprint(w, "<html>Not Found</html>")
	}
}

// serveList streams the names that pick selects. It sends each name twice and in random order, with
// empty chunks in between.
func (s *fakeRiak) serveList(w http.ResponseWriter, noun string, pick func(client.Key) (string, bool)) {
	fmt.Fprintf(w, `{%q:[]}`, noun)
	if s.failingLists > 0 {
		s.failingLists--
		fmt.Fprint(w, `{"error":"timeout"}`)
		return
	}
	for range 2 {
		for key := range s.objects {
			if name, ok := pick(key); ok {
				text, _ := json.Marshal(name) // Encoding a string cannot fail.
				fmt.Fprintf(w, `{%q:[%s]}{%[1]q:[]}`, noun, text)
			}
		}
	}
}

// serveTyped serves the value of a key whose siblings come from riakTyped. The siblings of a counter
// are added up.
func (s *fakeRiak) serveTyped(w http.ResponseWriter, key client.Key) {
	values, dataType := s.objects[key], riakDataTypes[key.Type]
	if dataType == "" {
		sum := 0
		for _, v := range values {
			n, _ := strconv.Atoi(strings.TrimPrefix(v.body, "E")) // Riak ignores a sibling that is not a counter.
			sum += n
		}
		fmt.Fprint(w, sum)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if len(values) == 0 || values[0] == riakTombstone {
		if len(values) > 0 {
			w.Header().Set("X-Riak-Deleted", "true")
		}
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"type":%q,"error":"notfound"}`, dataType)
		return
	}
	fmt.Fprintf(w, `{"type":%q,"value":%s,"context":"g2wAAAABaAJtAAAAAWFhAWo="}`, dataType, values[0].body[1:])
}

func (s *fakeRiak) serveObject(w http.ResponseWriter, r *http.Request, key client.Key) {
	values, h := s.objects[key], w.Header()
	up := "</buckets/" + url.QueryEscape(key.Bucket) + `>; rel="up"`
	if len(values) > 0 {
		h.Set("X-Riak-Vclock", "a85hYGBgzGDKBVIcypz/fgaUHjmTwZTImMfKsMKK7RRfFgA=")
	}
	switch s.reads++; {
	case s.failsAfter > 0 && s.reads > s.failsAfter:
		http.Error(w, "request timed out", http.StatusServiceUnavailable)
	case len(values) == 0:
		http.Error(w, "not found", http.StatusNotFound)
	case len(values) == 1 && values[0] == riakTombstone:
		h.Set("X-Riak-Deleted", "true")
		http.Error(w, "not found", http.StatusNotFound)
	case len(values) == 1:
		for line := range strings.Lines(values[0].header + "Link: " + up) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			h[name] = []string{strings.Join(append(h[name], value), ", ")}
		}
		accepted := cmp.Or(r.Header.Get("Accept-Encoding"), "*")
		if !strings.Contains(accepted, "*") && !strings.Contains(accepted, h.Get("Content-Encoding")) {
			w.WriteHeader(http.StatusNotAcceptable)
			return
		}
		fmt.Fprint(w, values[0].body)
	case !strings.HasPrefix(r.Header.Get("Accept"), "multipart/mixed"):
		http.Error(w, "Siblings:\nv0\nv1", http.StatusMultipleChoices)
	default:
		h.Set("Content-Type", "multipart/mixed; boundary=YinLMzyUR9feB17okMytgKsylvh")
		w.WriteHeader(http.StatusMultipleChoices)
		for i, v := range values {
			fmt.Fprintf(w, "\r\n--YinLMzyUR9feB17okMytgKsylvh\r\n%sLink: %s\r\nEtag: v%d\r\n\r\n%s", strings.ReplaceAll(v.header, "\n", "\r\n"), up, i, v.body)
		}
		fmt.Fprint(w, "\r\n--YinLMzyUR9feB17okMytgKsylvh--\r\n")
	}
}
