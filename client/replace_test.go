package client_test

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"cartwheel/client"
)

func TestReplaceFailsOverPastOlderNodes(t *testing.T) {
	kinds := map[string]http.HandlerFunc{
		"old":     respondWith(404, `{"error":"there is no such resource"}`, "Content-Type", "application/json"),
		"no type": respondWith(404, `{"error":"no such type","code":"unknown_type"}`, "Content-Type", "application/json"),
		"new":     respondWith(204, ""),
		"lost":    loseResponse,
	}
	for _, tc := range []struct {
		nodes           []string // "down" refuses connections
		attempts        []string // X-Cartwheel-Attempt of the first requests
		tooOld, unknown bool
		status          int
	}{
		{nodes: []string{"old", "new"}, attempts: []string{"", ""}},
		{nodes: []string{"lost", "old", "new"}, attempts: []string{"", "2", "3"}},
		{nodes: []string{"old"}, tooOld: true},
		{nodes: []string{"old", "down"}, tooOld: true},
		{nodes: []string{"lost", "old"}, unknown: true},
		{nodes: []string{"no type", "new"}, status: 404},
	} {
		var mu sync.Mutex
		var attempts []string
		id, cluster := client.NewRequestID(), nodes{}
		for i, kind := range tc.nodes {
			if cluster[fmt.Sprint("n", i)] = nil; kind == "down" {
				continue
			}
			cluster[fmt.Sprint("n", i)] = func(*requestLog) http.HandlerFunc {
				return func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/ping" {
						return
					}
					if r.URL.Path != "/v1/buckets/b/keys/k" || r.Header.Get("X-Cartwheel-Request-Id") != id {
						t.Errorf("%v: a request for %s with the headers %v", tc.nodes, r.URL, r.Header)
					}
					mu.Lock()
					attempts = append(attempts, r.Header.Get("X-Cartwheel-Attempt"))
					mu.Unlock()
					asNode(kinds[kind])(w, r)
				}
			}
		}
		withCluster(t, client.Config{}, cluster, func(t *testing.T, c *client.Client, _ *requestLog) {
			_, err := c.Put(t.Context(), client.Key{Bucket: "b", Key: "k"}, client.Value{}, client.PutOptions{Replace: true, RequestID: id})
			rejection, _ := errors.AsType[*client.StatusError](err)
			switch {
			case errors.As(err, new(*client.IndeterminateError)) != tc.unknown,
				errors.Is(err, client.ErrReplaceUnsupported) != tc.tooOld,
				tc.tooOld && !strings.Contains(err.Error(), "n0:1 is older"),
				tc.status != 0 && (rejection == nil || rejection.Status != tc.status),
				tc.attempts != nil && (err != nil || !slices.Equal(attempts, tc.attempts)):
				t.Errorf("%v: the error is %v after the attempts %q", tc.nodes, err, attempts)
			}
		})
	}
}

func TestIdenticalSiblingsAreOneValue(t *testing.T) {
	const early, late = "X-Cartwheel-Expires: 2100-01-01T00:00:00Z\r\n", "X-Cartwheel-Expires: 2200-01-01T00:00:00Z\r\n"
	const newer = "Last-Modified: Wed, 22 Nov 2023 09:30:00 GMT\r\n"
	for _, tc := range []struct{ first, second, resolve, want string }{
		{"", "", "", "a:1"},
		{late, early + newer, "", "b:2200"},
		{early + newer, late, "", "a:2200"},
		{early, "", "", "a:1"},
		{"", early + newer, "", "b:1"},
		{"", "", client.ResolveSiblings, "a:1 b:1"},
		{"", "Content-Type: a/b\r\n", "", "a:1 b:1"},
		{"", "Content-Encoding: gzip\r\n", "", "a:1 b:1"},
		{"", "X-Riak-Meta-Colour: red\r\n", "", "a:1 b:1"},
		{"", "X-Riak-Index-Age_int: 1\r\n", "", "a:1 b:1"},
	} {
		c := siblingServer(t, "multipart/mixed; boundary=x", multipartBody("x", tc.first+"Etag: a\r\n\r\nv", tc.second+"Etag: b\r\n\r\nv"))
		obj, err := c.Get(t.Context(), client.Key{Bucket: "b", Key: "k"}, client.GetOptions{Resolve: tc.resolve})
		if err != nil {
			t.Fatal(err)
		}
		var got []string // the tag and the year of expiry, which is 1 without an expiry
		for _, v := range obj.Values {
			got = append(got, fmt.Sprintf("%s:%d", v.VTag, v.Expires.Year()))
		}
		if strings.Join(got, " ") != tc.want || obj.Siblings != (len(got) > 1) || obj.Context != "all" {
			t.Errorf("%q: got %v in %+v", tc, got, obj)
		}
	}
}

func TestQueryOfAnUnknownIndexFails(t *testing.T) {
	const header, warning, empty = "X-Cartwheel-Error-Code", "X-Cartwheel-Warning", `{"results":[]}`
	const unused = `This bucket does not declare the index "f_bin", and no value has an index header of that name.`
	const misspelt = unused + ` Did you mean "g_bin"?`
	for name, tc := range map[string]struct {
		node         http.HandlerFunc
		continuation string
		want         string
	}{
		"header":         {respondWith(200, empty, header, "unknown_index", warning, "Any text."), "", "unknown"},
		"rejection":      {respondWith(400, "any text", header, "unknown_index"), "", "unknown"},
		"older node":     {respondWith(200, empty, warning, misspelt), "", "unknown"},
		"later page":     {respondWith(200, empty, warning, misspelt), "next", ""},
		"empty headers":  {respondWith(200, empty, warning, unused), "", ""},
		"declared index": {respondWith(200, empty, warning, "No value of this bucket has a term"), "", ""},
	} {
		_, err := serve(t, tc.node).QueryPage(t.Context(), people, client.IndexQuery{Index: "f_bin", From: "a", Continuation: tc.continuation})
		got := ""
		if errors.Is(err, client.ErrUndeclaredIndex) && errors.Is(err, client.ErrBadRequest) {
			got = "unknown"
		}
		if got != tc.want || got == "" && err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
