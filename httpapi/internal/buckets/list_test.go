package buckets

import (
	"encoding/json"
	"errors"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
)

// A continuation is valid only for its own list, and any corruption is detected.
func TestContinuation(t *testing.T) {
	q := scan.Query{Type: "t", Bucket: "b", Prefix: "k"}
	text := encodeContinuation(q, "k\x00names")
	if last, ok := decodeContinuation(q, text); !ok || last != "k\x00names" {
		t.Fatalf("got %q %v", last, ok)
	}
	for _, other := range []scan.Query{{Type: "t2", Bucket: "b", Prefix: "k"}, {Type: "t", Bucket: "b"}, {Type: "t", Bucket: "bk"},
		{Type: "tb", Prefix: "k"}, {Type: "t", Prefix: "bk"}} {
		if _, ok := decodeContinuation(other, text); ok {
			t.Errorf("taken for %+v", other)
		}
	}
	for i := range text {
		for _, b := range []byte("Aa0_-=+/ é") {
			if damaged := text[:i] + string(rune(b)) + text[i+1:]; damaged != text {
				if _, ok := decodeContinuation(q, damaged); ok {
					t.Errorf("%q was taken", damaged)
				}
			}
		}
		if _, ok := decodeContinuation(q, text[:i]); ok {
			t.Errorf("%q was taken", text[:i])
		}
	}
}

func FuzzContinuation(f *testing.F) {
	f.Add("b", "k", "name", encodeContinuation(scan.Query{Bucket: "b", Prefix: "k"}, "name"))
	f.Add("", "", "\x00", "AQ")
	f.Fuzz(func(t *testing.T, bucket, prefix, last, text string) {
		q := scan.Query{Type: "default", Bucket: bucket, Prefix: prefix}
		if got, ok := decodeContinuation(q, text); ok && encodeContinuation(q, got) != text {
			t.Fatalf("%q is another form of %q", text, got)
		}
		if last == "" {
			return
		}
		if got, ok := decodeContinuation(q, encodeContinuation(q, last)); !ok || got != last {
			t.Fatalf("%q became %q", last, got)
		}
	})
}

// FuzzListQuery checks that any query yields either a request within the limits or error messages.
func FuzzListQuery(f *testing.F) {
	f.Add("b", "keys=true&limit=3&timeout=5&sort=true&prefix=a%20&start=b&encoding=url")
	f.Add("", "buckets=stream&continuation=x&limit=0&timeout=x&sort=maybe&&=&%")
	f.Fuzz(func(t *testing.T, bucket, raw string) {
		l, problems := parseList("default", bucket, raw)
		if problems != nil {
			if slices.Contains(problems, "") {
				t.Fatalf("%q", problems)
			}
			return
		}
		if l.timeout > maxListTimeout || l.limit < 0 || l.limit > 0 && (l.query.Limit != l.limit+1 || !l.query.Sorted) ||
			len(l.query.Prefix) > web.MaxNameBytes || l.query.Bucket != bucket {
			t.Fatalf("%q: %+v", raw, l)
		}
	})
}

// FuzzListName checks that AppendName decodes to the same string as the output of encoding/json,
// and that percent-encoded names round-trip.
func FuzzListName(f *testing.F) {
	for _, s := range []string{"plain", "\"\\\n\x7f<>&}", "é\u2028\U0001F600", "\xff\xc3", "\xed\xa0\x80", "\x00\x1f"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, name string) {
		reference, err := json.Marshal(name)
		if err != nil {
			t.Fatal(err)
		}
		var a, b string
		if err := errors.Join(json.Unmarshal(reference, &a), json.Unmarshal(AppendName(nil, name, false), &b)); err != nil || a != b {
			t.Fatalf("%q: got %q, want %q, %v", name, b, a, err)
		}
		if err := json.Unmarshal(AppendName(nil, name, true), &b); err != nil {
			t.Fatal(err)
		}
		if got, err := web.DecodeSegment(b); err != nil || got != name {
			t.Fatalf("%q: got %q", name, b)
		}
	})
}

// The timer sends nothing if it fires early, or after the stream has stopped.
func TestStreamIgnoresStaleTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := httptest.NewRecorder()
		l := listRequest{noun: "keys"}
		w := stream{page: page{req: &l}, c: &web.Context{ResponseWriter: out}, prefix: []byte(`{"keys":[`), lock: make(chan struct{}, 1)}
		w.names = append(w.names, w.prefix...)
		w.startTimer()
		if err := w.addNames([]string{"k"}); err != nil {
			t.Fatal(err)
		}
		w.onTimer()
		time.Sleep(keepAliveInterval)
		synctest.Wait()
		w.stop()
		time.Sleep(keepAliveInterval)
		w.onTimer()
		if out.Body.String() != `{"keys":["k"]}{` {
			t.Errorf("got %s", out.Body.String())
		}
	})
}

// The query rules and the parser must know the same parameters. The tests of package httpapi compare
// the rules with openapi.yaml.
func TestListRulesMatchParser(t *testing.T) {
	for noun, rules := range map[string]*web.QueryRules{"keys": keyListRules, "buckets": bucketListRules} {
		parsed := listParamNames
		parsed[paramForm] = noun
		known := slices.Concat(parsed[:], objects.RendererParams, objects.ListReadParams)
		if noun == "buckets" { // Buckets have no values.
			known = slices.Delete(parsed[:], paramValues, paramValues+1)
		}
		if slices.Sort(known); !slices.Equal(known, slices.Sorted(slices.Values(rules.Names))) {
			t.Errorf("the parser knows %v, the rules %v", known, rules.Names)
		}
	}
}
