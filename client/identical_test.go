package client_test

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"testing"

	"cartwheel/client"
)

func TestUpdateWithIdenticalSiblings(t *testing.T) {
	concatenate := func(siblings []client.Value) (merged client.Value, _ error) {
		for _, v := range siblings {
			merged.Body = append(merged.Body, v.Body...)
		}
		return merged, nil
	}
	for _, tc := range []struct {
		siblings string // one character for each sibling
		merge    func([]client.Value) (client.Value, error)
		want     string // the value that the change function receives, or "" for a SiblingsError
	}{
		{"557", concatenate, "557"},
		{"55", concatenate, "55"},
		{"55", nil, "5"},
		{"557", nil, ""},
	} {
		opts := client.UpdateOptions{Merge: tc.merge}
		if tc.merge == nil {
			opts.Resolve = "union" // The fake node cannot merge by this rule.
		}

		var parts []string
		for _, body := range tc.siblings {
			parts = append(parts, "Content-Type: text/plain\r\n\r\n"+string(body))
		}
		c := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet && r.URL.Query().Get("resolve") != cmp.Or(opts.Resolve, client.ResolveSiblings) {
				t.Errorf("%s leaves the siblings to the bucket's rule", r.URL)
			}
			w.Header().Set("Content-Type", "multipart/mixed; boundary=x")
			w.Header().Set("X-Riak-Vclock", "all")
			w.WriteHeader(http.StatusMultipleChoices)
			_, _ = io.WriteString(w, multipartBody("x", parts...))
		})

		got := ""
		_, err := c.Update(t.Context(), people.Key("k"), func(v client.Value, _ bool) (client.Value, error) {
			got = string(v.Body)
			return v, nil
		}, opts)

		if conflict, ok := errors.AsType[*client.SiblingsError](err); ok && tc.want == "" {
			if len(conflict.Object.Values) != 2 {
				t.Errorf("%s: the error has %d siblings", tc.siblings, len(conflict.Object.Values))
			}
		} else if err != nil || got != tc.want {
			t.Errorf("%s: got %q with the error %v, want %q", tc.siblings, got, err, tc.want)
		}
	}
}
