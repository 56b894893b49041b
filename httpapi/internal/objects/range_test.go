package objects

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"
)

// rangeCases apply to a value of 10 bytes.
var rangeCases = map[string]selection{
	"bytes=0-0": {206, 0, 1}, "bytes=2-5": {206, 2, 6}, "bytes=0-": {206, 0, 10}, "bytes=9-": {206, 9, 10},
	"bytes=5-10": {206, 5, 10}, "bytes=-3": {206, 7, 10}, "bytes=-11": {206, 0, 10}, "Bytes=, 02-03 ,": {206, 2, 4},
	"bytes=1-99999999999999999999": {206, 1, 10}, "bytes=-99999999999999999999": {206, 0, 10},

	"bytes=10-": {416, 0, 0}, "bytes=10-12": {416, 0, 0}, "bytes=-0": {416, 0, 0}, "bytes=99999999999999999999-": {416, 0, 0},

	"": {200, 0, 10}, "bytes=": {200, 0, 10}, "bytes=-": {200, 0, 10}, "bytes=3": {200, 0, 10}, "bytes=5-2": {200, 0, 10},
	"bytes=+1-2": {200, 0, 10}, "bytes=--2": {200, 0, 10}, "bytes=0-1,4-5": {200, 0, 10}, "lines=0-1": {200, 0, 10},
}

func TestSelectRange(t *testing.T) {
	for header, want := range rangeCases {
		if got := selectRange(http.Header{"Range": {header}}, `"a"`, 10); got != want {
			t.Errorf("%q selects %v, want %v", header, got, want)
		}
		if got := selectRange(http.Header{"Range": {header}}, `"a"`, 0); got != (selection{200, 0, 0}) {
			t.Errorf("%q selects %v of an empty value", header, got)
		}
		for _, other := range []string{"", "*", `"b"`, `W/"a"`, `"a.gzip"`, `"a", "b"`, "Thu, 01 Jan 2026 00:00:00 GMT"} {
			if got := selectRange(http.Header{"Range": {header}, "If-Range": {other}}, `"a"`, 10); got != (selection{200, 0, 10}) {
				t.Errorf("%q with If-Range %q selects %v", header, other, got)
			}
		}
	}
}

// FuzzSelectRange checks the bounds for every header, and compares single ranges with net/http.
func FuzzSelectRange(f *testing.F) {
	for header := range rangeCases {
		f.Add(header, true, uint8(10))
	}
	single := regexp.MustCompile(`^bytes=(\d{1,18}-\d{0,18}|-[1-9]\d{0,17})$`)
	f.Fuzz(func(t *testing.T, header string, isCurrent bool, size uint8) {
		value := "abcdefghijklmnopqrstuvwxyz"[:size%26+1]
		r := &http.Request{Method: http.MethodGet, Header: http.Header{"Range": {header}, "If-Range": {`"old"`}}}
		if isCurrent {
			r.Header.Set("If-Range", `"a"`)
		}
		got := selectRange(r.Header, `"a"`, len(value))
		part := value[got.start:got.end]
		if (part == "") != (got.status == 416) || got.status == 200 && part != value {
			t.Fatalf("%q selects %v of %d bytes", header, got, len(value))
		}
		if !single.MatchString(header) {
			return
		}

		from, to, _ := strings.Cut(strings.TrimPrefix(header, "bytes="), "-")
		first, _ := parsePosition(from)
		if last, ok := parsePosition(to); ok && last < first {
			return // net/http rejects an invalid range instead of ignoring it. The RFC allows both.
		}

		w := httptest.NewRecorder()
		w.Header().Set("ETag", `"a"`)
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(value))
		if w.Code != got.status || w.Code != 416 && w.Body.String() != part {
			t.Errorf("%q returns %d %q, but %d %q from net/http", header, got.status, part, w.Code, w.Body)
		}
	})
}
