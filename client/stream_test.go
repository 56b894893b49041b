package client_test

import (
	"errors"
	"io"
	"net/http"
	"testing"

	"cartwheel/client"
)

// Some proxies use HTTP/1.0, in which the end of the connection ends the response. A list that is
// truncated in this way must not be mistaken for a complete one.
func TestListOverHTTP10NeedsFinalChunk(t *testing.T) {
	for body, want := range map[string]struct {
		names    int
		complete bool
	}{
		"":                               {0, false},
		"\n":                             {0, false},
		"\n\n" + `{"keys":["a","b"]}`:    {2, false},
		`{"keys":["a"]}` + "\n":          {1, false},
		`{"keys":["a"]}{"keys":[]}`:      {1, true},
		"\n" + `{"keys":[]}`:             {0, true},
		`{"keys":["a"]}{"error":"gone"}`: {1, false},
	} {
		c := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			conn, _, err := w.(http.Hijacker).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			_, err = io.WriteString(conn, "HTTP/1.0 200 OK\r\nContent-Type: application/json\r\n\r\n"+body)
			if err := errors.Join(err, conn.Close()); err != nil {
				t.Error(err)
			}
		})
		names, err := collect(c.Keys(t.Context(), client.Bucket{Name: "b"}, client.ListOptions{}))
		if len(names) != want.names || (err == nil) != want.complete {
			t.Errorf("%q: %q, %v", body, names, err)
		}
	}
}
