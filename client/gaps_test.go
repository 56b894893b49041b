package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

const previousWarning = "The members that could not be read are enough for a write quorum, so this request can miss writes and deletes " +
	`that only they have; repeat it when "cartwheel status" shows a healthy cluster.`

// scriptedClient returns a client whose requests get the responses in their order, and then the last
// one again. It also returns the queries of those requests. It must run in a synctest bubble.
func scriptedClient(t *testing.T, responses ...http.HandlerFunc) (*client.Client, *[]string) {
	var queries []string
	c := failoverClient(t, func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		query.Del("timeout")
		queries = append(queries, query.Encode())
		responses[min(len(queries), len(responses))-1](w, r)
	})
	return c, &queries
}

// breakOffAfter sends a body, and then closes the connection.
func breakOffAfter(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, body)
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
}

func partitionsOf(err error) (partitions []int) {
	if partial, ok := errors.AsType[*client.PartialError](err); ok {
		for _, gap := range partial.Gaps {
			partitions = append(partitions, gap.Partition)
		}
	}
	return partitions
}

func TestBrokenStreamKeepsTheReasonOfTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := scriptedClient(t, breakOffAfter(`{"keys":["a"]}{"error":"n3 is down","code":"may_miss_writes"}{`))
		names, err := collect(c.Keys(t.Context(), client.Bucket{Name: "b"}, client.ListOptions{}))
		isClear := errors.Is(err, client.ErrMayMissWrites) && strings.Contains(err.Error(), "n3 is down (in Go, set the option Partial)")
		if !slices.Equal(names, []string{"a"}) || !isClear {
			t.Errorf("got %q and %v", names, err)
		}
	})
}

func TestPartialStreamNeverHidesGaps(t *testing.T) {
	const end = `{"keys":[],"gaps":[{"partition":3,"reason":"r"}]`
	ok := func(body string) http.HandlerFunc { return respondWith(http.StatusOK, body) }

	for name, c := range map[string]struct {
		limit     int
		responses []http.HandlerFunc
		want      []int
	}{
		"no gaps":               {0, []http.HandlerFunc{ok(`{"keys":["a","b"]}{"keys":[]}`)}, nil},
		"gaps":                  {0, []http.HandlerFunc{ok(`{"keys":["a","b"]}` + end + "}")}, []int{3}},
		"gaps after the limit":  {2, []http.HandlerFunc{ok(`{"keys":["a","b"]}` + end + `,"continuation":"c"}`)}, []int{3}},
		"broken before a name":  {0, []http.HandlerFunc{breakOffAfter("{"), ok(`{"keys":["a","b"]}{"keys":[]}`)}, nil},
		"broken between names":  {0, []http.HandlerFunc{breakOffAfter(`{"keys":["a"]}`), ok(`{"keys":["b"]}{"keys":[]}`)}, []int{client.AnyPartition}},
		"broken at the limit":   {2, []http.HandlerFunc{breakOffAfter(`{"keys":["a","b"]}`)}, []int{client.AnyPartition}},
		"PreviousRelease, late": {0, []http.HandlerFunc{ok(`{"keys":["a"]}{"keys":["b"],"warning":"w"}{"keys":[]}`)}, []int{client.AnyPartition}},
	} {
		synctest.Test(t, func(t *testing.T) {
			api, _ := scriptedClient(t, c.responses...)
			names, err := collect(api.Keys(t.Context(), client.Bucket{Name: "b"}, client.ListOptions{Sorted: true, Limit: c.limit, Partial: true}))
			if !slices.Equal(names, []string{"a", "b"}) || !slices.Equal(partitionsOf(err), c.want) || c.want == nil && err != nil {
				t.Errorf("%s: got %q and %v", name, names, err)
			}
		})
	}
}

func TestLateWarningOfThePreviousReleaseIsAnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := scriptedClient(t, respondWith(http.StatusOK, fmt.Sprintf(`{"keys":["k"],"warning":%q}`, previousWarning)))
		bucket := client.Bucket{Name: "b"}

		_, pageErr := c.KeysPage(t.Context(), bucket, client.ListOptions{})
		_, queryErr := c.QueryPage(t.Context(), bucket, client.IndexQuery{Index: "$bucket", From: "b"})
		_, streamErr := collect(c.Keys(t.Context(), bucket, client.ListOptions{Limit: 1}))
		for i, err := range []error{pageErr, queryErr, streamErr} {
			if !errors.Is(err, client.ErrMayMissWrites) {
				t.Errorf("call %d: got %v", i, err)
			}
		}
	})
}

func TestDropThatMayMissWrites(t *testing.T) {
	const before = `{"before":"2026-01-31T12:00:00Z",`
	bucket := client.Bucket{Name: "b"}

	synctest.Test(t, func(t *testing.T) {
		c, _ := scriptedClient(t, respondWith(http.StatusOK, before+`"error":"n3 is down","code":"may_miss_writes"}`))
		start := time.Now()
		_, err := c.DropBucket(t.Context(), bucket, client.DropOptions{RetryFor: time.Hour})
		if !errors.Is(err, client.ErrMayMissWrites) || !strings.Contains(err.Error(), "Partial") || time.Since(start) > time.Minute {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
	})

	synctest.Test(t, func(t *testing.T) { // The PreviousRelease refuses the parameter.
		c, queries := scriptedClient(t, respondWith(http.StatusBadRequest, `unknown query parameter "partial": a drop accepts only confirm`),
			respondWith(http.StatusOK, before+`"dropped":1,"done":true,"warning":"Keys remain."}`))
		done, err := c.DropBucket(t.Context(), bucket, client.DropOptions{Partial: true})
		if !errors.Is(err, client.ErrDropPartial) || done.Dropped != 1 || !slices.Equal(*queries, []string{"confirm=b&partial=true", "confirm=b"}) {
			t.Errorf("got %+v and %v with %q", done, err, *queries)
		}
	})
}

func TestScanResumesAfterItsLastObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, queries := scriptedClient(t,
			breakOffAfter(`{"objects":[{"key":"a%FF","status":200,"value":"\"v\"","meta":{"m":"1"}}]}{"objects":[{"key":"b"`),
			respondWith(http.StatusOK, `{"objects":[{"key":"b","status":200,"base64":"/w==","meta":{"n":"2"}}]}`+
				`{"objects":[{"key":"c","status":200,"type":"hll","value":1,"sketch":"AQ=="}]}{"objects":[]}`))

		var got []string
		opts := client.ScanOptions{Read: client.Quorum{R: "all", W: "1"}, IncludeSketch: true}
		for hit, err := range c.Scan(t.Context(), client.Bucket{Name: "b"}, opts) {
			if err != nil {
				t.Fatal(err)
			}
			v := hit.Object.Values[0]
			got = append(got, fmt.Sprintf("%s %s %v", hit.Key.Key, v.Body, v.Meta))
			if hit.Typed != nil {
				got = append(got, string(hit.Typed.Sketch))
			}
		}

		if want := []string{"a\xff \"v\" map[m:1]", "b \xff map[n:2]", "c 1 map[]", "\x01"}; !reflect.DeepEqual(got, want) {
			t.Errorf("got %q", got)
		}
		if want := "encoding=url&include_sketch=true&keys=stream&partial=false&r=all&sort=true&start=a%FF%00&values=true"; (*queries)[1] != want {
			t.Errorf("the queries are %q", *queries)
		}
	})
}

func TestScanThatCannotBeCompleteFails(t *testing.T) {
	const object = `{"objects":[{"key":"a","status":200,"value":"v"}]}`
	for want, response := range map[string]http.HandlerFunc{
		"is truncated": respondWith(http.StatusOK, object+"{}"),
		"runs 0.14.0":  respondWith(http.StatusOK, `{"objects":[]}`, "X-Cartwheel-Warning", `"partial" has no effect on a list of keys.`),
	} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := scriptedClient(t, response, respondWith(http.StatusOK, "{}"))
			var last error
			for _, last = range c.Scan(t.Context(), client.Bucket{Name: "b"}, client.ScanOptions{}) {
			}
			if last == nil || !strings.Contains(last.Error(), want) {
				t.Errorf("got %v, want %q", last, want)
			}
		})
	}
}
