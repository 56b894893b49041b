package objects

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/server/web"
)

// FuzzAccept checks that q-values are between 0 and 1, and that negotiation never chooses a format
// or encoding with a q-value of 0.
func FuzzAccept(f *testing.F) {
	f.Add("text/*;q=0.3, multipart/mixed", "text/plain", "gzip;q=0.5, identity;q=0")
	f.Add("*/*;q=NaN,;=", "a/b; charset=x", "*;q=0")
	f.Fuzz(func(t *testing.T, accept, kind, coding string) {
		q, fit := web.MediaQuality(accept, kind)
		if !(q >= 0 && q <= 1) || fit < web.MatchNone || fit > web.MatchExact || fit == web.MatchNone && q != 0 {
			t.Fatalf("%q for %q: weight %v, fit %d", accept, kind, q, fit)
		}
		if chosen, ok := negotiateSiblings(accept, asMultipart); ok && accept != "" {
			name := map[siblingFormat]string{asText: "text/plain", asMultipart: "multipart/mixed"}[chosen]
			if q, _ := web.MediaQuality(accept, name); q == 0 {
				t.Fatalf("%q: %s was chosen", accept, name)
			}
		}
		h := http.Header{"Accept-Encoding": {coding}, "Accept-Charset": {accept}}
		p, ok := chooseGzipMode(h, kind, 5000)
		if again, okAgain := chooseGzipMode(h, kind, 5000); p != again || ok != okAgain {
			t.Fatalf("%q: two choices", coding)
		}
		if ok && p != gzipNever && web.TokenQuality(coding, "gzip") == 0 {
			t.Fatalf("%q: gzip was chosen", coding)
		}
		acceptsValue(h, kind, coding)
	})
}

// FuzzMetadata checks that accepted metadata is sorted, is within the limit, and is unchanged when
// a client sends it back.
func FuzzMetadata(f *testing.F) {
	f.Add("X-Riak-Index-age_int", "1, 2", "Content-Encoding")
	f.Add("X-Riak-Meta-x", "", "X-Riak-Index-n_bin")
	f.Fuzz(func(t *testing.T, name, value, other string) {
		if !web.IsToken(name) || !web.IsToken(other) {
			return // Neither net/http nor a batch accepts such a name.
		}
		h := http.Header{}
		h.Add(name, value)
		h.Add(other, value)
		pairs, refused := parseMetadata(h, 1000)
		if refused != nil {
			if refused.Status != 400 && refused.Status != 431 || refused.Text == "" {
				t.Fatalf("%q: %+v", h, refused)
			}
			return
		}
		size, back := 0, http.Header{}
		for i, p := range pairs {
			size += len(p.Name) + len(p.Value)
			if p.Name != strings.ToLower(p.Name) || i > 0 && pairs[i-1].Name > p.Name {
				t.Fatalf("%q: pairs %q", h, pairs)
			}
			back.Add(p.Name, p.Value)
		}
		again, refused := parseMetadata(back, 1000)
		if size > 1000 || refused != nil || !slices.Equal(again, pairs) {
			t.Fatalf("%q: kept %q, then %q", h, pairs, again)
		}
	})
}

// FuzzConditions checks that conditions yield only the expected statuses, and that a request
// without conditions always proceeds.
func FuzzConditions(f *testing.F) {
	f.Add(`"a", *`, "Fri, 17 May 2024 12:00:00 GMT", "ctx")
	f.Add(`W/"e.gzip"`, "x", "")
	at := time.Date(2024, 5, 17, 12, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, tags, date, context string) {
		there := validators{exists: true, etag: `"e"`, modified: at, context: "ctx"}
		zipped := there
		zipped.gzipETag = `"e.gzip"`
		for _, name := range []string{"If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since", "X-Riak-If-Not-Modified", "Other"} {
			h := http.Header{name: {map[bool]string{true: tags, false: date}[strings.HasSuffix(name, "Match")]}}
			if name == "X-Riak-If-Not-Modified" {
				h[name] = []string{context}
			}
			for _, method := range []string{"GET", "PUT", "POST", "DELETE"} {
				r := &http.Request{Method: method, Header: h}
				for _, v := range []validators{there, zipped, {}} {
					got := checkWriteConditions(r, v)
					if method == "GET" {
						got = checkReadConditions(h, v, at.UTC)
					}
					allowed := []int{0, 304, 412, 409, 404}
					if name == "Other" || !isConditional(method, r.Header) && method != "GET" {
						allowed = allowed[:1]
					}
					if !slices.Contains(allowed, got) {
						t.Fatalf("%s %q: %d", method, h, got)
					}
				}
			}
		}
	})
}
