package client_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"cartwheel/client"
)

// forEachTransport runs a test against a server that sends the bytes that respond returns, and then closes the connection.
func forEachTransport(t *testing.T, respond func(*http.Request) string, test func(*testing.T, *client.Client)) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, respond(r))
	}))
	defer srv.Close()
	for name, httpClient := range map[string]*http.Client{"own pool": nil, "caller's client": srv.Client()} {
		t.Run(name, func(t *testing.T) {
			test(t, client.NewForSockets(t, client.Config{Endpoints: []string{srv.URL}, HTTPClient: httpClient, Retries: -1}))
		})
	}
}

const unframedHead = "HTTP/1.1 200 OK\r\nX-Cartwheel-Receipt: n=3\r\nETag: v\r\nConnection: close\r\n"

func TestGetReturnsOnlyAWholeValue(t *testing.T) {
	const document = `{"status":200,"receipt":"n=3","etag":"v","value":"tea"}`
	for name, c := range map[string]struct {
		raw, document string
		want          error
	}{
		"equal lengths":          {"Content-Length: 3\r\nContent-Length: 3\r\n\r\ntea", "", nil},
		"chunks":                 {"Transfer-Encoding: chunked\r\n\r\n3\r\ntea\r\n0\r\n\r\n", "", nil},
		"too short":              {"Content-Length: 3\r\n\r\nte", "", client.ErrUnreachable},
		"no last chunk":          {"Transfer-Encoding: chunked\r\n\r\n2\r\nte\r\n", "", client.ErrUnreachable},
		"no length":              {"\r\nte", document, nil},
		"truncated document":     {"\r\nte", document[:len(document)-1], client.ErrUnreachable},
		"the format was ignored": {"\r\n" + `{"status":200}`, `{"status":200}`, client.ErrUnreachable},
	} {
		t.Run(name, func(t *testing.T) {
			forEachTransport(t, func(r *http.Request) string {
				if r.URL.Query().Get("format") == "json" {
					return unframedHead + "\r\n" + c.document
				}
				return unframedHead + c.raw
			}, func(t *testing.T, db *client.Client) {
				obj, err := db.Get(t.Context(), key, client.GetOptions{})
				if !errors.Is(err, c.want) || err == nil && (string(obj.Values[0].Body) != "tea" || obj.Values[0].VTag != "v") {
					t.Errorf("got %+v and the error %v, want the error %v", obj, err, c.want)
				}
			})
		})
	}
}

func TestPutReturnsOnlyAWholeValue(t *testing.T) {
	forEachTransport(t, func(*http.Request) string { return unframedHead + "\r\ntea" }, func(t *testing.T, db *client.Client) {
		opts := client.PutOptions{ReturnBody: true}
		if obj, err := db.Put(t.Context(), key, client.Value{Body: []byte("tea")}, opts); err != nil || string(obj.Values[0].Body) != "tea" {
			t.Errorf("a whole value: got %+v and the error %v", obj, err)
		}
		obj, err := db.Put(t.Context(), key, client.Value{Body: []byte("teapot")}, opts)
		if _, ok := errors.AsType[*client.IndeterminateError](err); !ok {
			t.Errorf("a truncated value: got %+v and the error %v", obj, err)
		}
	})
}
