package web

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cartwheel/internal/base/sender"
)

// closeBehindBody is a sender whose close shows only when its body has been read.
type closeBehindBody struct{ body *strings.Reader }

func (s closeBehindBody) HasLeft() bool { return s.body.Len() == 0 }

func TestRouterRefusesAbandonedChanges(t *testing.T) {
	readBody := func(c *Context, r *http.Request) *Error {
		if _, err := ReadBody(c, r, 1<<20); err != nil {
			return c.BodyError(err)
		}
		return respondOK(c, r)
	}

	for name, test := range map[string]struct {
		method    string
		op        *Op
		handler   Handler
		bodyBytes int
		isChunked bool
		want      int
	}{
		"a GET":                         {"GET", OpProps, respondOK, 0, false, 200},
		"a HEAD":                        {"HEAD", OpProps, respondOK, 0, false, 200},
		"a write that the store checks": {"PUT", OpPut, readBody, 2, false, 200},
		"a change without a body":       {"DELETE", OpProps, respondOK, 0, false, 503},
		"an ignored body":               {"POST", OpCluster, respondOK, 2, false, 503},
		"an ignored body in chunks":     {"POST", OpCluster, respondOK, 2, true, 503},
		"a large body":                  {"PUT", OpProps, readBody, 2 * maxBodyBeforeCheck, false, 503},
		"a large body in chunks":        {"PUT", OpProps, readBody, 2 * maxBodyBeforeCheck, true, 503},
	} {
		rt := NewRouter(Config{})
		rt.Add(Route{Method: test.method, Path: "/a", Handler: test.handler, Op: test.op, Permission: Public})

		body := strings.NewReader(strings.Repeat("v", test.bodyBytes))
		r := httptest.NewRequestWithContext(sender.NewContext(t.Context(), closeBehindBody{body}), test.method, "/a", body)
		if test.isChunked {
			r.ContentLength = -1
		}

		w := httptest.NewRecorder()
		rt.ServeHTTP(w, r)
		if w.Code != test.want {
			t.Errorf("%s: the response is %d %s, want %d", name, w.Code, w.Body, test.want)
		}
	}
}

// The router's read has told the client to continue, so the client would see a reset if the rest stayed unread.
func TestRouterDiscardsTheBodyThatItHasAskedFor(t *testing.T) {
	rt := NewRouter(Config{})
	rt.Add(Route{Method: "POST", Path: "/a", Handler: respondOK, Op: OpCluster, Permission: Public})

	body := strings.NewReader(strings.Repeat("v", 2*maxBodyBeforeCheck))
	r := httptest.NewRequestWithContext(sender.NewContext(t.Context(), closeBehindBody{body}), "POST", "/a", body)
	r.ContentLength = -1
	r.Header.Set("Expect", "100-continue")

	rt.ServeHTTP(httptest.NewRecorder(), r)
	if body.Len() > 0 {
		t.Errorf("%d bytes were not read", body.Len())
	}
}
