package datacmd_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

// serveList makes the node respond to every list request with names, followed by ending. It returns
// the requests that the node receives.
func serveList(f *clitest.FakeNode, ending string, names ...string) *[]string {
	var queries []string
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		queries = append(queries, r.URL.Path+"?"+r.URL.RawQuery)
		noun := "keys"
		if strings.HasSuffix(r.URL.Path, "/buckets") {
			noun = "buckets"
		}
		if r.URL.Query().Get("keys") == "count" {
			_, _ = fmt.Fprintf(w, `{"count":%d}`, len(names))
			return true
		}
		list, _ := json.Marshal(names)
		if len(names) > 0 {
			_, _ = fmt.Fprintf(w, `{%q:%s}`, noun, list)
		}
		if ending == "" {
			ending = fmt.Sprintf(`{%q:[]}`, noun)
		}
		_, _ = io.WriteString(w, ending)
		return true
	}
	return &queries
}

func TestKeysPrintsOneKeyPerLine(t *testing.T) {
	f := clitest.StartFakeNode(t)
	seen := serveList(f, "", "a", "b%20c", "%FF", "<d>%0A")
	clitest.Run(t, "", "keys", "b").Expect(t, "keys", 0, "a\nb c\n\xff\n<d>\n\n")
	clitest.Run(t, "", "keys", "b", "--json").Expect(t, "JSON", 0, "{\"keys\": [\n  \"a\",\n  \"b c\",\n  {\"base64\":\"/w==\"},\n  \"<d>\\n\"\n]}\n")
	clitest.Run(t, "", strings.Fields("keys b --type t --prefix p+ --start s --limit 3 --sort --timeout 30m")...).Expect(t, "flags", 0, "a\nb c\n\xff\n")
	clitest.Run(t, "", "count", "b", "--prefix", "p").Expect(t, "count", 0, "4\n")
	clitest.Run(t, "", "count", "b", "--json").Expect(t, "count in JSON", 0, "{\n  \"type\": \"default\",\n  \"bucket\": \"b\",\n  \"count\": 4\n}\n")
	for i, want := range []string{
		"/buckets/b/keys?encoding=url&keys=stream&scope=cluster&timeout=480000",
		"/buckets/b/keys?encoding=url&keys=stream&scope=cluster&timeout=480000",
		"/types/t/buckets/b/keys?encoding=url&keys=stream&limit=3&prefix=p%2B&scope=cluster&sort=true&start=s&timeout=1800000",
		"/buckets/b/keys?encoding=url&keys=count&prefix=p&scope=cluster&timeout=480000",
	} {
		if (*seen)[i] != want {
			t.Errorf("request %d: %s, want %s", i, (*seen)[i], want)
		}
	}
}

func TestBucketsAndEmptyLists(t *testing.T) {
	f := clitest.StartFakeNode(t)
	seen := serveList(f, "", "x", "y")
	clitest.Run(t, "", "buckets").Expect(t, "buckets", 0, "x\ny\n")
	clitest.Run(t, "", "buckets", "--type=t", "--json").Expect(t, "JSON", 0, "{\"buckets\": [\n  \"x\",\n  \"y\"\n]}\n")
	const query, search = "/buckets?buckets=stream&encoding=url&scope=cluster&timeout=300000", "/types?timeout=1000"
	if want := []string{query, search, "/types/t" + query}; !slices.Equal((*seen)[:min(len(*seen), 3)], want) {
		t.Errorf("requests %q", *seen)
	}
	serveList(f, "")
	clitest.Run(t, "", "keys", "b").Expect(t, "no key", 0, "")
	clitest.Run(t, "", "keys", "b", "--json").Expect(t, "no key in JSON", 0, "{\"keys\": []}\n")
	clitest.Run(t, "", "count", "b").Expect(t, "count of none", 0, "0\n")
}

// An incomplete list must never look like a complete one.
func TestIncompleteListsFail(t *testing.T) {
	f := clitest.StartFakeNode(t)
	serveList(f, `{"error":"no member can list partition 7 of 256 completely now"}`, "a", "c")
	clitest.Run(t, "", "keys", "b").Expect(t, "error at the end", 5, "a\nc\n", "incomplete after 2 names", "partition 7", "cartwheel status")
	clitest.Run(t, "", "keys", "b", "--json").Expect(t, "error at the end, JSON", 5, "{\"keys\": [\n  \"a\",\n  \"c\"", "partition 7")
	serveList(f, `{"error":"timeout"}`, "a")
	clitest.Run(t, "", "keys", "b").Expect(t, "timeout", 5, "a\n", "timed out", "--timeout")
	serveList(f, "{", "a")
	clitest.Run(t, "", "keys", "b").Expect(t, "broken off", 1, "a\n", "truncated")
	for _, tc := range []struct {
		status int
		body   string
		code   int
		words  string
	}{
		{503, `{"error":"no member can list partitions 3-5 of 256 completely now"}`, 5, "partitions 3-5"},
		{503, `{"error":"this node is not ready: it has no ring yet; wait until /readyz answers 200"}`, 1, "not ready"},
		{404, "Unknown bucket type: t", 3, "Unknown bucket type: t"},
		{400, `{"error":"prefix query parameter is longer than 4096 bytes"}`, 1, "rejected"},
	} {
		f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
			if strings.HasPrefix(tc.body, "{") {
				w.Header().Set("Content-Type", "application/json")
			}
			if tc.words == "not ready" {
				w.Header().Set("X-Cartwheel-Error-Code", "not_ready")
			}
			w.WriteHeader(tc.status)
			_, _ = io.WriteString(w, tc.body)
			return true
		}
		for _, args := range [][]string{{"keys", "b"}, {"buckets"}, {"count", "b"}} {
			clitest.Run(t, "", args...).Expect(t, tc.words, tc.code, "", tc.words)
		}
	}
}

func TestListUsageErrors(t *testing.T) {
	clitest.StartFakeNode(t)
	for _, args := range []string{"keys", "keys a b", "buckets a", "count", "keys b --limit=-1", "keys b --limit x", "count b --limit 3", "keys b --timeout 5"} {
		if got := clitest.Run(t, "", strings.Fields(args)...); got.Code != 2 || got.Stdout != "" || got.Stderr == "" {
			t.Errorf("%s: %+v", args, got)
		}
	}
}

func TestWarningOfAnyResponseGoesToStandardError(t *testing.T) {
	f := clitest.StartFakeNode(t)
	f.Intercept = func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
		w.Header().Set("X-Cartwheel-Warning", "This may be a mistake.")
		_, _ = io.WriteString(w, `{"keys":[]}`)
		return true
	}
	clitest.Run(t, "", "keys", "b").Expect(t, "keys", 0, "", "This may be a mistake.")
}
