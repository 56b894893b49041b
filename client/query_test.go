package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"cartwheel/client"
)

var people = client.Bucket{Name: "people"}

// collectHits returns the hits that seq yields before its first error, and that error.
func collectHits(seq iter.Seq2[client.Hit, error]) (hits []client.Hit, err error) {
	for hit, err := range seq {
		if err != nil {
			return hits, err
		}
		hits = append(hits, hit)
	}
	return hits, nil
}

// servePages responds to a query that has five hits, with at most two hits in each page.
func servePages(w http.ResponseWriter, r *http.Request) {
	first, _ := strconv.Atoi(r.FormValue("continuation")) // 0 on the first page
	limit, _ := strconv.Atoi(r.FormValue("max_results"))
	end, results := min(first+min(limit, 2), 5), []string{}
	for i := first; i < end; i++ {
		results = append(results, fmt.Sprintf(`{"t%%FF+":"k%%00%d"}`, i))
	}
	tail := ""
	if len(results) > 0 {
		tail = fmt.Sprintf(`,"continuation":"%d"`, end)
	}
	_, _ = fmt.Fprintf(w, `{"results":[%s]%s}`, strings.Join(results, ","), tail)
}

func TestQueryPagesAndKeepsEveryByte(t *testing.T) {
	var requests []string
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		requests = append(requests, r.URL.EscapedPath()+" "+r.FormValue("term_regex")+" "+r.FormValue("max_results"))
		servePages(w, r)
	})
	query := c.Query(t.Context(), people, client.IndexQuery{Index: "f_bin", From: "a/+\xff", Regex: "a+", Limit: 3})
	for range 2 { // An iterator can be used again.
		requests = nil
		hits, err := collectHits(query)
		if err != nil || len(hits) != 3 || hits[2] != (client.Hit{Key: people.Key("k\x002"), Term: "t\xff+"}) {
			t.Errorf("got %+v, %v", hits, err)
		}
		const path = "/buckets/people/index/f_bin/a%2F%2B%FF/a%2F%2B%FF"
		if !slices.Equal(requests, []string{path + " a+ 3", path + " a+ 1"}) {
			t.Errorf("the requests were %q", requests)
		}
	}
}

func TestQueryFailsOverBetweenPages(t *testing.T) {
	withCluster(t, client.Config{}, map[string]func(*requestLog) http.HandlerFunc{
		"a": func(*requestLog) http.HandlerFunc {
			return func(w http.ResponseWriter, r *http.Request) {
				if r.FormValue("continuation") != "" {
					panic(http.ErrAbortHandler)
				}
				servePages(w, r)
			}
		},
		"b": func(*requestLog) http.HandlerFunc { return servePages },
	}, func(t *testing.T, c *client.Client, _ *requestLog) {
		hits, err := collectHits(c.Query(t.Context(), people, client.IndexQuery{Index: "f_bin", From: "a", To: "z"}))
		if err != nil || len(hits) != 5 || hits[4].Key.Key != "k\x004" {
			t.Errorf("got %+v, %v", hits, err)
		}
	})
}

func TestHitsHaveObjects(t *testing.T) {
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("values") == "true" {
			_, _ = io.WriteString(w, `{"objects":[{"term":"7","key":"a%20b","status":200,"context":"c","base64":"/w=="},{"key":"gone","status":404},
				{"key":"two","status":300,"siblings":[{"value":"x"},{"value":"y"}]},{"key":"bad","status":503,"error":"too few replicas"}]}`)
		}
	})
	for name, seq := range map[string]iter.Seq2[client.Hit, error]{
		"query": c.Query(t.Context(), people, client.IndexQuery{Index: "f_int", From: "7", Values: true}),
		"list":  c.Objects(t.Context(), people, client.ListOptions{}),
	} {
		hits, err := collectHits(seq)
		if len(hits) != 2 || err == nil || !strings.Contains(err.Error(), "people/bad") {
			t.Fatalf("%s: got %+v, %v", name, hits, err)
		}
		if o := hits[0].Object; hits[0].Key.Key != "a b" || o.Context != "c" || string(o.Values[0].Body) != "\xff" || !hits[1].Object.Siblings {
			t.Errorf("%s: got %+v and %+v", name, o, hits[1].Object)
		}
	}
}

func TestIncompleteQueriesAreErrors(t *testing.T) {
	for body, want := range map[string]string{
		`{}`:                             "does not contain results",
		`{"keys":["%zz"]}`:               "not percent-encoded",
		`{"keys":[],"continuation":"x"}`: "same continuation",
	} {
		c := serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) })
		if _, err := collectHits(c.Query(t.Context(), people, client.IndexQuery{Index: "f_bin", From: "a"})); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", body, err)
		}
		if _, err := collectHits(c.Objects(t.Context(), people, client.ListOptions{})); err == nil || !strings.Contains(err.Error(), "has no values") {
			t.Errorf("a list with the response %s: %v", body, err)
		}
	}
	c := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "1")
		setErrorCode(w, "index f_bin is being built")
		http.Error(w, "index f_bin is being built: 40%", http.StatusServiceUnavailable)
	})
	_, err := collectHits(c.Query(t.Context(), people, client.IndexQuery{Index: "f_bin", From: "a"}))
	if e, ok := errors.AsType[*client.QueryError](err); !ok || !e.Building || e.RetryAfter == 0 {
		t.Errorf("during a build: %v", err)
	}
	for _, q := range []client.IndexQuery{{From: "a"}, {Index: "f_bin"}, {Index: "f_bin", From: "a", Limit: -1}} {
		if _, err := collectHits(c.Query(t.Context(), people, q)); !errors.Is(err, client.ErrBadRequest) {
			t.Errorf("%+v: %v", q, err)
		}
	}
}

// A node of the PreviousRelease rejects removals, and replaces all declarations. A change must keep the bucket's other
// declarations there too, and copy none of the type's.
func TestIndexChangesWithThePreviousRelease(t *testing.T) {
	for name, isOld := range map[string]func(request int) bool{
		"old nodes":       func(int) bool { return true },
		"old node, first": func(request int) bool { return request == 0 },
	} {
		requests, own := 0, map[string]any{"kept_bin": []any{"/a", "/b"}}
		c := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				shown := map[string]any{"type_bin": map[string]any{"from": "/t", "inherited": true}}
				for field, from := range own {
					shown[field] = map[string]any{"from": from}
				}
				_ = json.NewEncoder(w).Encode(map[string]any{"indexes": shown}) // The client reports a broken response.
				return
			}

			var body struct {
				Props struct{ Indexes map[string]any }
			}
			if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
				t.Error(err)
			}
			defer func() { requests++ }()

			isRemoval := func(from any) bool { return from == nil }
			if isOld(requests) {
				if slices.ContainsFunc(slices.Collect(maps.Values(body.Props.Indexes)), isRemoval) {
					w.WriteHeader(http.StatusBadRequest)
					return
				}
				clear(own)
			}
			maps.Copy(own, body.Props.Indexes)
			maps.DeleteFunc(own, func(_ string, from any) bool { return isRemoval(from) })
			w.WriteHeader(http.StatusNoContent)
		})

		ctx, scope := t.Context(), client.BucketScope(people)
		if err := c.DeclareIndex(ctx, scope, "Age_int", "/age"); err != nil || fmt.Sprint(own) != "map[age_int:/age kept_bin:[/a /b]]" {
			t.Errorf("%s: declare: %v, %v", name, own, err)
		}
		requests = 0
		if err := c.DropIndex(ctx, scope, "age_int"); err != nil || fmt.Sprint(own) != "map[kept_bin:[/a /b]]" {
			t.Errorf("%s: drop: %v, %v", name, own, err)
		}
	}
}
