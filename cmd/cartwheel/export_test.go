package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/testkit/rawhttp"
)

// exportNode serves a bucket for reading: the value of a key is the key, unless answer says another line.
func exportNode(t *testing.T, keys []string, props string, answer func(key string) string) {
	t.Helper()
	var mu sync.Mutex
	srv := httptest.NewServer(rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil { // the client is gone
			return
		}
		mu.Lock()
		defer mu.Unlock()
		switch {
		case strings.HasSuffix(r.URL.Path, "/props"):
			_, _ = fmt.Fprintf(w, `{"props":{"resolve":%q}}`, props)
		case strings.HasSuffix(r.URL.Path, "/keys"):
			if key := r.URL.Query().Get("prefix"); key != "" { // The export checks whether a key was deleted.
				if strings.Contains(answer(key), `"deleted":true`) {
					_, _ = io.WriteString(w, `{"keys":[]}`)
				} else {
					_, _ = fmt.Fprintf(w, `{"keys":[%q]}`, key)
				}
				return
			}
			var rest []string
			for _, k := range keys {
				if k >= r.URL.Query().Get("start") {
					rest = append(rest, k)
				}
			}
			b, err := json.Marshal(map[string][]string{"keys": rest})
			if err != nil {
				panic(err)
			}
			_, _ = fmt.Fprintf(w, `%s{"keys":[]}`, b)
		case strings.HasSuffix(r.URL.Path, "/batch"):
			for line := range bytes.Lines(body) {
				var op struct{ Key string }
				if err := json.Unmarshal(line, &op); err != nil {
					panic(err)
				}
				if line := answer(op.Key); line != "" {
					_, _ = fmt.Fprintln(w, line)
					continue
				}
				_, _ = fmt.Fprintf(w, `{"key":%q,"status":200,"context":"c","content_type":"text/plain; charset=utf-8","value":%q}`+"\n", op.Key, op.Key)
			}
		default: // one object
			if r.URL.Query().Get("resolve") != "siblings" {
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			w.Header().Set("Content-Type", "text/plain")
			w.Header().Set("X-Riak-Vclock", "c")
			_, _ = io.WriteString(w, "alone")
		}
	}))
	t.Cleanup(srv.Close)
	t.Setenv(endpointVariable, srv.URL)
}

func manyKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("k%04d", i))
	}
	return keys
}

func TestExportWritesKeysInOrder(t *testing.T) {
	exportNode(t, manyKeys(3000), "siblings", func(key string) string {
		if key == "k0007" { // deleted since it was listed
			return `{"key":"k0007","status":404,"error":"not found","deleted":true,"context":"d"}`
		}
		return ""
	})
	var want bytes.Buffer
	for _, k := range manyKeys(3000) {
		if k != "k0007" {
			fmt.Fprintf(&want, `{"key":%q,"context":"c","value":%q}`+"\n", k, k)
		}
	}
	cartwheel(t, "", "export", "b").expect(t, "all", 0, want.String(), "exported 2999 keys\n")
	cartwheel(t, "", "export", "b", "--after", "k2998").expect(t, "the rest", 0, `{"key":"k2999","context":"c","value":"k2999"}`+"\n", "exported 1 key\n")
}

// An export that fails says how far it came, and what it wrote up to there is whole.
func TestExportThatFails(t *testing.T) {
	exportNode(t, manyKeys(1000), "siblings", func(key string) string {
		if key == "k0500" {
			return `{"key":"k0500","status":503,"error":"R-value unsatisfied: 1/2"}`
		}
		return ""
	})
	got := cartwheel(t, "", "export", "b", "--retry-for", "0")
	if got.code != exitQuorum || strings.Count(got.stdout, "\n") != 500 || !strings.HasSuffix(got.stdout, `"value":"k0499"}`+"\n") ||
		!strings.Contains(got.stderr, "exported 500 keys; the export is incomplete. To resume, use --after k0499\ncartwheel: quorum not reached: R-value unsatisfied: 1/2") {
		t.Errorf("%d lines, %+v", strings.Count(got.stdout, "\n"), result{got.code, "", got.stderr})
	}
}

// A read that fails for a passing reason is repeated.
func TestExportRepeats(t *testing.T) {
	tries := 0
	exportNode(t, manyKeys(10), "siblings", func(key string) string {
		if key == "k0003" {
			if tries++; tries < 3 {
				return `{"key":"k0003","status":503,"error":"R-value unsatisfied: 1/2"}`
			}
		}
		return ""
	})
	if got := cartwheel(t, "", "export", "b"); got.code != 0 || strings.Count(got.stdout, "\n") != 10 || tries != 3 {
		t.Errorf("%d tries, %+v", tries, got)
	}
}

// A key that is still listed has not been deleted, even if a read does not find it yet.
func TestExportWaitsForAListedKey(t *testing.T) {
	requests := 0
	exportNode(t, manyKeys(10), "siblings", func(key string) string {
		if key == "k0003" {
			if requests++; requests < 5 {
				return `{"key":"k0003","status":404,"error":"not found"}`
			}
		}
		return ""
	})
	got := cartwheel(t, "", "export", "b", "--retry-for", "0")
	if got.code != exitQuorum || !strings.Contains(got.stderr, `the key "k0003" is listed`) {
		t.Errorf("without retries: %+v", got)
	}
	if got := cartwheel(t, "", "export", "b"); got.code != 0 || strings.Count(got.stdout, "\n") != 10 {
		t.Errorf("with retries: %+v", got)
	}
}

// Where a rule of the bucket hides siblings, they are asked for.
func TestExportOfResolvedSiblings(t *testing.T) {
	exportNode(t, manyKeys(2), "lww", func(string) string { return "" })
	got := cartwheel(t, "", "export", "b")
	if got.code != 0 || strings.Count(got.stdout, `"value":"alone"`) != 2 {
		t.Errorf("%+v", got)
	}
}

type fullDisk struct{ room int }

func (f *fullDisk) Write(p []byte) (int, error) {
	if f.room -= len(p); f.room < 0 {
		return 0, fmt.Errorf("no space left on device")
	}
	return len(p), nil
}

func TestExportToFullDisk(t *testing.T) {
	exportNode(t, manyKeys(5000), "siblings", func(string) string { return "" })
	var errs bytes.Buffer
	code := run(t.Context(), []string{"export", "b"}, strings.NewReader(""), &fullDisk{room: 100_000}, &errs)
	if code != exitFailed || !strings.Contains(errs.String(), "the export is incomplete because its output could not be written: no space left on device") || strings.Contains(errs.String(), "--after") {
		t.Errorf("exit code %d, %s", code, &errs)
	}
}
