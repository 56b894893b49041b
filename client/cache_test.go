package client_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"cartwheel/client"
)

// withoutUniquePart returns the query of r without the parameter that makes a read bypass caches.
func withoutUniquePart(r *http.Request) string {
	if r.Method != http.MethodGet {
		return r.URL.RawQuery
	}
	return strings.TrimPrefix(r.URL.RawQuery, "_="+r.URL.Query().Get("_")+"&")
}

func TestEachReadOfAValueHasItsOwnURL(t *testing.T) {
	queries := make(chan string, 4)
	c := serve(t, func(w http.ResponseWriter, r *http.Request) {
		queries <- r.URL.RawQuery
		w.Header().Set("X-Riak-Vclock", "context")
	})

	key := client.Key{Bucket: "b", Key: "k"}
	seen := map[string]bool{}
	for range 2 {
		_, getErr := c.Get(t.Context(), key, client.GetOptions{})
		_, headErr := c.Head(t.Context(), key, client.GetOptions{})
		if err := errors.Join(getErr, headErr); err != nil {
			t.Fatal(err)
		}

		for _, query := range []string{<-queries, <-queries} {
			if seen[query] {
				t.Errorf("the query %s is not unique", query)
			}
			seen[query] = true
		}
	}
}
