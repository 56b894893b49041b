package operations

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"cartwheel/client"
)

// fakeRiak is an HTTP server that responds to reads like Riak KV 3.2. It has the bucket types
// default, shop, strong, plain and tuned, and the types in riakDataTypes.
type fakeRiak struct {
	t   testing.TB
	url string

	mu           sync.Mutex
	objects      map[client.Key][]riakValue
	failingLists int // the number of upcoming lists that end with an error
	reads        int // the number of object reads so far
	failsAfter   int // the number of reads after which all reads fail, or 0 for no limit

	decodesPlus bool // acts like a proxy that forwards %2B as a plus

	lists         int                                              // the number of lists so far
	omits         func(list int, noun string, key client.Key) bool // whether a list of "keys" or "buckets" misses a key; may be nil
	listed        map[client.Key]bool                              // the keys that any list of keys has named
	primariesDown map[client.Key]bool                              // the keys for which empty fallback vnodes respond
	beforeRead    func(key client.Key, r *http.Request)            // is called with the lock held; may be nil

	outdated   map[client.Key][]riakValue // what a read returns unless it waits for all replicas
	silentList int                        // the number of a list that stops after one name and stays open, or 0
	isNodeDown bool                       // all reads with pr=all fail, and the lists after silentList are silent too
	otherTypes map[string]string          // the properties of further bucket types
}

// riakValue is one sibling of a Riak object. Each line of its header ends with a line feed, and <LF> stands for
// a line feed within an entry.
type riakValue struct{ header, body string }

// riakDataTypes has the data type of each bucket type that has one.
var riakDataTypes = map[string]string{"hits": "counter", "tags": "set", "seen": "gset", "maps": "map", "visitors": "hll", "taken": "set",
	"likes": "counter"}

// riakTyped returns an object that stands for a value of a data type, or for a counter of Riak 1.4. In
// place of Riak's binary encoding, it has the first byte of that encoding and the value as JSON.
func riakTyped(dataType, value string) riakValue {
	return riakValue{"Content-Type: application/riak_" + dataType + "\n", "E" + value}
}

// riakWith returns a text with further lines of metadata.
func riakWith(lines, body string) riakValue {
	return riakValue{"Content-Type: text/plain\n" + lines + "\n", body}
}

// riakUnreadable is a value for which Riak always returns 500.
var riakUnreadable = riakValue{"Content-Type: json\n", "{}"}

func riakText(body string) riakValue { return riakValue{"Content-Type: text/plain\n", body} }

var riakTombstone = riakValue{header: "Content-Type: application/octet-stream\nX-Riak-Deleted: true\n"}

func startFakeRiak(t testing.TB) *fakeRiak {
	s := &fakeRiak{t: t, objects: map[client.Key][]riakValue{}, listed: map[client.Key]bool{}, primariesDown: map[client.Key]bool{}}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.url = "http://" + listener.Addr().String()

	var running sync.WaitGroup
	running.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { s.serveConn(conn) })
		}
	})
	t.Cleanup(func() {
		listener.Close()
		running.Wait()
	})
	return s
}

// cutHeader makes serveConn close the connection in the middle of a chunked body.
const cutHeader = "Cut"

// silentCut is a value of cutHeader with which the connection stays open instead.
const silentCut = "silent"

// serveConn writes responses as Riak does, and as net/http would not: with unescaped headers in descending order.
func (s *fakeRiak) serveConn(conn net.Conn) {
	defer conn.Close()
	defer context.AfterFunc(s.t.Context(), func() { conn.Close() })()
	in := bufio.NewReader(conn)
	for {
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		h := w.Header()
		if h.Get(cutHeader) != "" {
			fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n", w.Body.Len(), w.Body)
			if h.Get(cutHeader) == silentCut {
				continue
			}
			return
		}

		var out bytes.Buffer
		fmt.Fprintf(&out, "HTTP/1.1 %d %s\r\n", w.Code, http.StatusText(w.Code))
		h.Set("Content-Length", strconv.Itoa(w.Body.Len()))
		descending := func(a, b string) int { return strings.Compare(strings.ToLower(b), strings.ToLower(a)) }
		for _, name := range slices.SortedFunc(maps.Keys(h), descending) {
			fmt.Fprintf(&out, "%s: %s\r\n", name, strings.ReplaceAll(h[name][0], "<LF>", "\n"))
		}
		fmt.Fprintf(conn, "%s\r\n%s", &out, w.Body)
	}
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
		if s.decodesPlus {
			segment = strings.ReplaceAll(segment, "%2B", "+")
		}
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
		"": `"allow_mult":false`, "shop": `"allow_mult":true,"pw":1,"precommit":[{"mod":"m","fun":"f"}]`,
		"strong": `"allow_mult":false,"consistent":true`, "plain": `"allow_mult":true`,
		"tuned": `"allow_mult":false,"backend":"memory","sloppy_quorum":false,"owner":"bill\u001b[2Jing","big_vclock":50,"n_val":2`,
	}[typ]
	if dataType := riakDataTypes[typ]; dataType != "" {
		props, known = fmt.Sprintf(`"allow_mult":true,"hll_precision":12,"datatype":%q`, dataType), true
	}
	if other := s.otherTypes[typ]; other != "" {
		props, known = other, true
	}
	switch {
	case known && len(path) == 4 && (path[2] == "datatypes" && riakDataTypes[typ] != "" || path[2] == "counters" && typ == ""):
		s.serveTyped(w, r, client.Key{Type: typ, Bucket: path[1], Key: path[3]})
	case known && len(path) == 4 && path[2] == "keys":
		s.serveObject(w, r, client.Key{Type: typ, Bucket: path[1], Key: path[3]})
	case known && path[len(path)-1] == "props":
		if len(path) == 3 {
			name, _ := json.Marshal(path[1]) // Encoding a string cannot fail.
			props += `,"name":` + string(name)
		}
		fmt.Fprintf(w, `{"props":{"last_write_wins":false,"n_val":3,"r":"quorum","postcommit":[],%s}}`, props) // The later entry wins.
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
// empty chunks in between. It closes the connection if a name is not UTF-8.
func (s *fakeRiak) serveList(w http.ResponseWriter, noun string, pick func(client.Key) (string, bool)) {
	fmt.Fprintf(w, `{%q:[]}`, noun)
	if s.failingLists > 0 {
		s.failingLists--
		fmt.Fprint(w, `{"error":"timeout"}`)
		return
	}
	s.lists++
	isSilent := s.lists == s.silentList || s.isNodeDown && s.lists > s.silentList
	if isSilent {
		w.Header().Set(cutHeader, silentCut)
	}
	for range 2 {
		for key := range s.objects {
			switch name, ok := pick(key); {
			case !ok, s.omits != nil && s.omits(s.lists, noun, key):
			case !utf8.ValidString(name):
				w.Header().Set(cutHeader, "true")
			default:
				s.listed[key] = s.listed[key] || noun == "keys"
				text, _ := json.Marshal(name) // Encoding a string cannot fail.
				fmt.Fprintf(w, `{%q:[%s]}{%[1]q:[]}`, noun, text)
				if isSilent {
					return
				}
			}
		}
	}
}

// valuesFor returns the values of a key that a read sees.
func (s *fakeRiak) valuesFor(r *http.Request, key client.Key) []riakValue {
	if old, isOutdated := s.outdated[key]; isOutdated && r.FormValue("pr") != "all" {
		return old
	}
	return s.objects[key]
}

// serveTyped serves the value of a key whose siblings come from riakTyped. The siblings of a counter
// are added up.
func (s *fakeRiak) serveTyped(w http.ResponseWriter, r *http.Request, key client.Key) {
	values, dataType := s.valuesFor(r, key), riakDataTypes[key.Type]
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
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"type":%q,"error":"notfound"}`, dataType)
		return
	}
	if !strings.Contains(values[0].header, "application/riak_") { // Riak ignores a plain value.
		fmt.Fprintf(w, `{"type":%q,"value":[]}`, dataType)
		return
	}
	fmt.Fprintf(w, `{"type":%q,"value":%s,"context":"g2wAAAABaAJtAAAAAWFhAWo="}`, dataType, values[0].body[1:])
}

func (s *fakeRiak) serveObject(w http.ResponseWriter, r *http.Request, key client.Key) {
	if s.beforeRead != nil {
		s.beforeRead(key, r)
	}
	values, h := s.valuesFor(r, key), w.Header()
	if s.primariesDown[key] {
		values = nil
	}
	if i, err := strconv.Atoi(strings.TrimPrefix(r.FormValue("vtag"), "v")); err == nil && i < len(values) {
		values = values[i : i+1]
	}
	up := "</buckets/" + url.QueryEscape(key.Bucket) + `>; rel="up"`
	if len(values) > 0 {
		h.Set("X-Riak-Vclock", "a85hYGBgzGDKBVIcypz/fgaUHjmTwZTImMfKsMKK7RRfFgA=")
	}
	switch s.reads++; {
	case s.failsAfter > 0 && s.reads > s.failsAfter:
		http.Error(w, "request timed out", http.StatusServiceUnavailable)
	case (s.isNodeDown || s.primariesDown[key]) && r.FormValue("pr") == "all" && r.FormValue("notfound_ok") == "true":
		http.Error(w, "PR-value unsatisfied: 0/3", http.StatusServiceUnavailable)
	case slices.Contains(values, riakUnreadable):
		w.WriteHeader(http.StatusInternalServerError)
	case len(values) == 0:
		http.Error(w, "not found", http.StatusNotFound)
	case len(values) == 1 && values[0] == riakTombstone:
		h.Set("X-Riak-Deleted", "true")
		http.Error(w, "not found", http.StatusNotFound)
	case len(values) == 1:
		for line := range strings.Lines(values[0].header + "Link: " + up) {
			name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ": ")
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
			header := strings.NewReplacer("\n", "\r\n", "<LF>", "\n").Replace(v.header)
			contentType, metadata, _ := strings.Cut(header, "\r\n")
			fmt.Fprintf(w, "\r\n--YinLMzyUR9feB17okMytgKsylvh\r\n%s\r\nLink: %s\r\nEtag: v%d\r\n%s\r\n%s", contentType, up, i, metadata, v.body)
		}
		fmt.Fprint(w, "\r\n--YinLMzyUR9feB17okMytgKsylvh--\r\n")
	}
}
