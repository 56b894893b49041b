package indexes_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"cartwheel/httpapi"
	"cartwheel/internal/data/index"
	. "cartwheel/internal/testkit/apitest"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// fakeIndexes runs every query through a function.
type fakeIndexes func(ctx context.Context, q index.Query, visit func([]index.Hit) error) error

func (f fakeIndexes) Query(ctx context.Context, q index.Query, visit func([]index.Hit) error) error {
	return f(ctx, q, visit)
}

func (fakeIndexes) Status(context.Context, string, string, bool) ([]index.Status, error) {
	s := index.Status{OfType: true, Done: 0.4, Unreachable: []string{"n3"}}
	s.Field, s.Pointers = "email_bin", []string{"/email"}
	return []index.Status{s}, nil
}

func (fakeIndexes) CountTerms(string, string, []byte) int { return 0 }

func newIndexAPI(t *testing.T, c *Cluster, query fakeIndexes) *API {
	a := c.NewAPI(t)
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.Indexes = query })
	return a
}

// scanKeys is an index in which each key of bucket b has the term "t".
func scanKeys(c *Cluster, keys []string) fakeIndexes {
	return func(_ context.Context, q index.Query, visit func([]index.Hit) error) error {
		for _, key := range keys {
			hit := index.Hit{Term: "t", Key: key, Position: key, Object: c.Records[ring.Key{Type: "default", Bucket: "b", Key: key}.Name()].Object}
			if key <= q.After {
				continue
			}
			if err := visit([]index.Hit{hit}); err != nil {
				return err
			}
		}
		return nil
	}
}

// resultPage is a response or a part of a stream.
type resultPage struct {
	Keys                []string
	Objects             []struct{ Key, Value string }
	Continuation, Error string
}

// readPage returns a response as one page, whether it is one document, a sequence of documents or a multipart stream.
func readPage(t *testing.T, r *http.Response) (all resultPage) {
	t.Helper()
	if r.StatusCode != 200 {
		t.Fatalf("%d %s", r.StatusCode, ReadText(t, r))
	}
	add := func(documents io.Reader) {
		for d := json.NewDecoder(documents); d.More(); {
			var p resultPage
			if err := d.Decode(&p); err != nil {
				t.Fatal(err)
			}
			all = resultPage{append(all.Keys, p.Keys...), append(all.Objects, p.Objects...), p.Continuation, p.Error}
		}
	}
	_, params, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	if params["boundary"] == "" {
		add(r.Body)
		return all
	}
	for parts := multipart.NewReader(r.Body, params["boundary"]); ; {
		part, err := parts.NextPart()
		if err == io.EOF {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		add(part)
	}
}

// readBrokenStream returns the body of a stream that must break off before its final boundary.
func readBrokenStream(t *testing.T, a *API, path string) (body string) {
	t.Helper()
	w := httptest.NewRecorder()
	defer func() {
		body = w.Body.String()
		if v := recover(); v != http.ErrAbortHandler || strings.HasSuffix(body, "--\r\n") {
			t.Errorf("the stream %q has ended with the panic %v", body, v)
		}
	}()

	a.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
	return ""
}

func numberedKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("k%04d", i))
	}
	return keys
}

func TestPagesWithValuesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		longtest.Heavy(t)
		for _, size := range []struct{ keys, valueBytes, firstPage int }{{1002, 1, 1000}, {9, 1 << 20, 8}} {
			c, keys, value := NewCluster(t), numberedKeys(size.keys), strings.Repeat("v", size.valueBytes)
			for _, key := range keys {
				c.StoreDirectly(ring.Key{Type: "default", Bucket: "b", Key: key}, vclock.Write{Value: []byte(value)})
			}
			a := newIndexAPI(t, c, scanKeys(c, keys))
			for path, firstPage := range map[string]int{
				"index/f_bin/t?": size.firstPage, "index/$bucket/_?": size.firstPage, "keys?keys=true&": size.firstPage,
				"index/f_bin/t?stream=true&": size.keys, "index/$key/k/l?stream=true&": size.keys, "keys?keys=stream&sort=true&": size.keys,
			} {
				target := "/buckets/b/" + path + "values=true"
				page := readPage(t, Do(a, "GET", target, ""))
				if len(page.Objects) != firstPage {
					t.Fatalf("%s: the first page has %d objects, want %d", path, len(page.Objects), firstPage)
				}
				if page.Continuation != "" {
					page.Objects = append(page.Objects, readPage(t, Do(a, "GET", target+"&continuation="+page.Continuation, "")).Objects...)
				}
				if !slices.EqualFunc(page.Objects, keys, func(o struct{ Key, Value string }, key string) bool { return o.Key == key && o.Value == value }) {
					t.Errorf("%s: the pages do not have each of the %d objects once", path, size.keys)
				}
				if used := a.Router.ResponseBudget.Used(); used != 0 {
					t.Errorf("%s: %d bytes are still reserved", path, used)
				}
			}
		}
	})
}

func TestKeyQueriesContinueWithoutMemoryForLargePages(t *testing.T) {
	c, keys := NewCluster(t), numberedKeys(2100)
	c.StoreKeys(keys...)
	a := c.NewAPI(t)
	a.Reconfigure(t, func(cfg *httpapi.Config) { cfg.MaxAnswers = 1 << 20 })
	if got := readPage(t, Do(a, "GET", "/buckets/b/index/$key/k0001/k2050", "")).Keys; !slices.Equal(got, keys[1:2051]) {
		t.Errorf("got %d keys, want 2050", len(got))
	}
}

func TestValuesOmitVanishedKeysButNotUnreadableOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t)
		c.StoreKeys("b")
		c.StoreDirectly(ring.Key{Type: "default", Bucket: "b", Key: "a"}, vclock.Write{Value: []byte("v"), Expiry: 1})
		a := newIndexAPI(t, c, scanKeys(c, []string{"a", "b"}))
		for _, path := range []string{"index/f_bin/t?max_results=1", "index/$bucket/_?max_results=1", "keys?keys=true&limit=1"} {
			if page := readPage(t, Do(a, "GET", "/buckets/b/"+path+"&values=true", "")); len(page.Objects) != 0 || page.Continuation == "" {
				t.Errorf("%s: the page of an expired key is %+v", path, page)
			}
		}
		c.OnGet = func(quorum.GetRequest) (quorum.GetResult, error) { return quorum.GetResult{}, quorum.ErrOverloaded }
		for _, path := range []string{"index/$bucket/_?", "keys?keys=true&", "keys?keys=stream&"} {
			WantResponse(t, Do(a, "GET", "/buckets/b/"+path+"values=true", ""), 503, "-")
		}
	})
}

func TestFailedQueryNeverLooksComplete(t *testing.T) {
	var hits []index.Hit
	a := newIndexAPI(t, NewCluster(t), func(_ context.Context, _ index.Query, visit func([]index.Hit) error) error {
		if err := visit(hits); err != nil {
			return err
		}
		return &index.IncompleteError{Field: "f_bin", Building: true, Done: 0.4}
	})
	const path, message = "/buckets/b/index/f_bin/t", "index f_bin is being built: 40%"
	if r := WantResponse(t, Do(a, "GET", path+"?stream=true", ""), 503, message+"\n"); r.Header.Get("Retry-After") == "" {
		t.Error("the 503 has no Retry-After")
	} else if code := r.Header.Get("X-Cartwheel-Error-Code"); code != "index_building" {
		t.Errorf("the 503 has the code %q", code)
	}
	hits = []index.Hit{{Key: "k"}}
	WantResponse(t, Do(a, "GET", path, ""), 503, message+"\n")
	if body := readBrokenStream(t, a, path+"?stream=true"); !strings.Contains(body, `{"keys":["k"]}`) || !strings.Contains(body, message) {
		t.Errorf("the stream is %q", body)
	}

	hits = slices.Repeat([]index.Hit{{Key: strings.Repeat("k", 1000)}}, 100)
	w := httptest.NewRecorder()
	defer func() {
		if v := recover(); v != http.ErrAbortHandler || !w.Flushed || json.Valid(w.Body.Bytes()) {
			t.Errorf("a late failure must abort the response and leave invalid JSON; the panic is %v", v)
		}
	}()
	a.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
}

func TestQueryTimeoutAndConcurrencyLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newIndexAPI(t, NewCluster(t), func(ctx context.Context, q index.Query, _ func([]index.Hit) error) error {
			q.Reserve(8 << 20)
			<-ctx.Done()
			return ctx.Err()
		})
		const path = "/buckets/b/index/f_bin/t?timeout=1000"
		var queries sync.WaitGroup
		for range 256 {
			queries.Go(func() {
				if body := ReadText(t, Do(a, "GET", path, "")); body != "request timed out\n" {
					t.Errorf("an admitted query got %q", body)
				}
			})
		}
		synctest.Wait()
		if used := a.Router.ResponseBudget.Used(); used == 0 || used > 64<<20 {
			t.Errorf("the queries have reserved %d bytes, but their share is 64 MiB", used)
		}
		if body := ReadText(t, Do(a, "GET", path, "")); !strings.Contains(body, "maximum of 256") {
			t.Errorf("one query too many got %q", body)
		}
		queries.Wait()
		if body := readBrokenStream(t, a, path+"&stream=true"); !strings.Contains(body, `{"error":"timeout"}`) || a.Router.ResponseBudget.Used() != 0 {
			t.Errorf("the stream is %q, and %d bytes are still reserved", body, a.Router.ResponseBudget.Used())
		}
	})
}

func TestIndexResponseForms(t *testing.T) {
	a := newIndexAPI(t, NewCluster(t), func(_ context.Context, _ index.Query, visit func([]index.Hit) error) error {
		return visit([]index.Hit{{Term: "ä\"", Key: "😀"}})
	})
	for query, want := range map[string]string{
		"":                             `{"indexes":{"email_bin":{"from":"/email","state":"building","done":0.4,"unreachable":["n3"],"inherited":true}}}`,
		"/f_bin/a/z?return_terms=TRUE": `{"results":[{"ä\"":"😀"}]}`,
		"/f_bin/a/z?return_terms=true&stream=true":  `{"results":[{"\u00e4\"":"\ud83d\ude00"}]}`,
		"/f_bin/a/z?return_terms=true&encoding=url": `{"results":[{"%C3%A4%22":"%F0%9F%98%80"}]}`,
	} {
		if got := ReadText(t, Do(a, "GET", "/buckets/b/index"+query, "")); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", query, got, want)
		}
	}
}

func TestInvalidIndexQueries(t *testing.T) {
	c := NewCluster(t)
	a := newIndexAPI(t, c, scanKeys(c, []string{"k"}))
	continuation := "?continuation=" + readPage(t, Do(a, "GET", "/buckets/b/index/f_bin/t?max_results=1", "")).Continuation
	WantResponse(t, Do(a, "GET", "/buckets/b/index/F_bin/a/z"+continuation, ""), 200, `{"keys":[]}`+"\n")
	longKey := strings.Repeat("k", 4097)
	for path, want := range map[string]string{
		"b/index/_bin/t":                       "unknown_field_type",
		"b/index/n_int/1/2.5":                  `field_parsing_failed,{"n_int","2.5"}`,
		"b/index/n_num/1e1000":                 "field_parsing_failed",
		"b/index/f_bin":                        "needs one term or two",
		"b/index/f_bin/a/b/c":                  "needs one term or two",
		"b/index/$key/" + longKey:              "maximum name length",
		"b/index/f_bin//z":                     "first term of the range is empty",
		"b/index/f_bin/t?max_results=x":        `Invalid "max_results". "x" is not a positive integer`,
		"b/index/f_bin/t?pagination_sort=1":    `Invalid "pagination_sort". 1 is not a boolean`,
		"b/index/f_bin/t?term_regex=(?=a)":     "Invalid term regular expression",
		"b/index/n_num/1?term_regex=a":         "Can not use term regular expressions",
		"b/index/f_bin/t?values=true&resolve=": "resolve query parameter",
		"b/index/g_bin/t" + continuation:       "belongs to another query",
		"c/index/f_bin/t" + continuation:       "belongs to another query",
		"b/index/f_bin/t" + continuation + "A": "is corrupt",
		"b/keys?keys=count&values=true":        "cannot be used with keys=count",
	} {
		if r := Do(a, "GET", "/buckets/"+path, ""); r.StatusCode != 400 || !strings.Contains(ReadText(t, r), want) {
			t.Errorf("%s: status %d, want 400 and %q", path, r.StatusCode, want)
		}
	}
}

func TestIndexHeadersAreNormalizedInResponses(t *testing.T) {
	a := NewCluster(t).NewAPI(t)
	Put(t, a, KeyPath, "v", "X-Riak-Index-N_int", "007, +7,\t-0, -08")
	if got := map[string][]string(Do(a, "GET", KeyPath, "").Header)["x-riak-index-n_int"]; !slices.Equal(got, []string{"7, 0, -8"}) {
		t.Errorf("the header is %q", got)
	}
	if got := ReadText(t, Do(a, "GET", KeyPath+"?format=json", "")); !strings.Contains(got, `"n_int":["7","0","-8"]`) {
		t.Errorf("the document is %s", got)
	}
	for name, value := range map[string]string{"_bin": "a", "N_num": "1", "N_int": "1,2"} {
		WantResponse(t, Do(a, "PUT", KeyPath, "v", "Content-Type", "text/plain", "X-Riak-Index-"+name, value), 400, "-")
	}
}
