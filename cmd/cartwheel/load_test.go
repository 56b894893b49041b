package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
	"cartwheel/internal/tools/recordfile"
)

func TestLoadStoresEveryLine(t *testing.T) {
	f := start(t)
	var in strings.Builder
	in.WriteString("\uFEFF")
	for i := range 500 {
		fmt.Fprintf(&in, "{\"key\":\"k%d\",\"value\":\"v%d\"}\n", i, i)
		if i%100 == 0 {
			in.WriteString("\r\n  \n")
		}
	}
	in.WriteString(`{"key":"last","value":"without a line break"}`)
	file := filepath.Join(t.TempDir(), "in.ndjson")
	if err := os.WriteFile(file, []byte(in.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	for bucket, got := range map[string]result{
		"file":  cartwheel(t, "", "load", "file", file),
		"stdin": cartwheel(t, in.String(), "load", "stdin", "-", "--clients", "3", "--w", "1"),
	} {
		if got.code != 0 || !strings.HasPrefix(got.stdout, "stored 501, failed 0 (") || got.stderr != "" {
			t.Errorf("%s: %+v", bucket, got)
		}
		for i := range 500 {
			path := fmt.Sprintf("/buckets/%s/keys/k%d", bucket, i)
			if v := f.values(path); len(v) != 1 || v[0] != fmt.Sprintf("v%d", i) {
				t.Errorf("%s holds %q", path, v)
			}
		}
	}
	cartwheel(t, "", "load", "b", filepath.Join(t.TempDir(), "none")).expect(t, "no file", 1, "", "no such file")
	cartwheel(t, "", "load", "b", t.TempDir()).expect(t, "directory", 1, "", "is a directory")
}

// Without any node load ends before it reads a line; with one that answers it goes on.
func TestLoadNeedsOneNode(t *testing.T) {
	f := start(t)
	node := os.Getenv(endpointVariable)
	away := strings.Join([]string{nobody(t), nobody(t), nobody(t), nobody(t), nobody(t)}, ",")
	line := `{"key":"k","value":"v"}`
	t.Setenv(endpointVariable, away)
	got := cartwheel(t, line, "load", "b", "-")
	got.expect(t, "no node", 1, "", "cartwheel: no node responded (", `start a cluster with "cartwheel dev"`)
	t.Setenv(endpointVariable, away+","+node)
	if got := cartwheel(t, line, "load", "b", "-"); got.code != 0 {
		t.Errorf("one node of six: %+v", got)
	}
	for _, status := range []int{http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusNotFound} {
		f.ping = status
		t.Setenv(endpointVariable, node)
		if got := cartwheel(t, line, "load", "b", "-"); got.code != 0 {
			t.Errorf("status %d of /ping: %+v", status, got)
		}
	}
}

func TestLoadNamesFailedLines(t *testing.T) {
	f := start(t)
	f.fault = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		refuse := strings.HasSuffix(r.URL.Path, "/refused")
		if refuse {
			w.WriteHeader(http.StatusRequestEntityTooLarge)
			_, _ = io.WriteString(w, "the value is larger than 10 bytes\n")
		}
		return refuse
	}
	in := `{"key":"a","value":"1"}
{"key":"b","value":
{"key":"refused","value":"1"}
` + strings.Repeat("x", recordfile.MaxRecordBytes+1) + `
{"key":"c","valeu":"1"}
{"key":"d","value":"4"}
`
	got := cartwheel(t, in, "load", "bucket", "-")
	if got.code != exitFailed || !strings.HasPrefix(got.stdout, "stored 2, failed 4 (") {
		t.Errorf("got %+v", got)
	}
	want := `line 2: the JSON object is incomplete; each line must be one JSON object
line 3: key "refused": the node rejected the request: the value is larger than 10 bytes
line 4: the record is longer than 24 MiB, which is the limit for one record
line 5: key "c": unknown field "valeu"; use --value valeu to store it as the value, or --columns to store all fields as one JSON object
cartwheel: standard input: 4 of 6 records could not be stored; the load stored 2 records, so use --replace when you load the file again
`
	progress := regexp.MustCompile(`(?m)^\d+ stored, \d+ failed.*\n`) // a slow machine shows some
	if errs := progress.ReplaceAllString(got.stderr, ""); errs != want {
		t.Errorf("errors:\n%s\nwant:\n%s", errs, want)
	}
	// One reason is said once.
	got = cartwheel(t, in+strings.Repeat("no\n", 25), "load", "again", "-")
	if !strings.Contains(got.stderr, "\nline 7: each line must be one JSON object (also line 8, line 9, line 10, line 11, 20 more)\n") {
		t.Errorf("got %+v", got)
	}
	// Of many reasons the first ones.
	in = ""
	for i := range 25 {
		in += fmt.Sprintf("{\"key\":\"k\",\"v%d\":1}\n", i)
	}
	got = cartwheel(t, in, "load", "bucket", "-")
	if !strings.HasPrefix(got.stdout, "stored 0, failed 25 (") || !strings.Contains(got.stderr, "and 15 more\n") ||
		!strings.HasPrefix(progress.ReplaceAllString(got.stderr, ""), "line 1: ") || strings.Contains(got.stderr, "line 11:") {
		t.Errorf("got %+v", got)
	}
}

func TestLoadStopsOnError(t *testing.T) {
	f := start(t)
	in := "{\"key\":\"a\",\"value\":\"1\"}\nbad\n" + strings.Repeat("{\"key\":\"b\",\"value\":\"1\"}\n", 1000)
	got := cartwheel(t, in, "load", "bucket", "-", "--clients", "1", "--batch", "1", "--stop-on-error")
	if got.code != exitFailed || !strings.Contains(got.stderr, "stopped at line 2") {
		t.Errorf("got %+v", got)
	}
	// One more line may have been on its way.
	if n := len(f.puts); n > 2 {
		t.Errorf("%d lines were stored after the failure", n-1)
	}
}

// A write that fails half way is repeated under its request id and stored once.
func TestLoadRepeatsUnderOneRequestID(t *testing.T) {
	f := start(t)
	ids := map[string]map[string]bool{}
	tries := map[string]int{}
	f.fault = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		if r.Method != http.MethodPut {
			return false
		}
		if ids[r.URL.Path] == nil {
			ids[r.URL.Path] = map[string]bool{}
		}
		ids[r.URL.Path][r.Header.Get("X-Cartwheel-Request-Id")] = true
		tries[r.URL.Path]++
		switch tries[r.URL.Path] {
		case 1:
			w.WriteHeader(503)
			_, _ = io.WriteString(w, "W-value unsatisfied: 1/2\n")
			return true
		case 2:
			panic(http.ErrAbortHandler)
		}
		return false
	}
	got := cartwheel(t, "{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}\n", "load", "x", "-")
	if got.code != 0 || !strings.HasPrefix(got.stdout, "stored 2, failed 0 (") {
		t.Errorf("got %+v", got)
	}
	for path, seen := range ids {
		if len(seen) != 1 || tries[path] < 3 {
			t.Errorf("%s: %d request ids in %d attempts", path, len(seen), tries[path])
		}
	}
	if len(ids) != 2 {
		t.Errorf("paths %v", ids)
	}
}

func TestLoadReplace(t *testing.T) {
	f := start(t)
	line := `{"key":"k","value":"%s"}`
	cartwheel(t, fmt.Sprintf(line, "one"), "load", "b", "-")
	cartwheel(t, fmt.Sprintf(line, "two"), "load", "b", "-", "--replace")
	if got := f.values("/buckets/b/keys/k"); len(got) != 1 || got[0] != "two" {
		t.Errorf("with --replace: %q", got)
	}
	cartwheel(t, fmt.Sprintf(line, "three"), "load", "b", "-")
	if got := f.values("/buckets/b/keys/k"); len(got) != 2 {
		t.Errorf("without: %q", got)
	}
	cartwheel(t, "", "delete", "b", "k")
	if got := cartwheel(t, fmt.Sprintf(line, "four"), "load", "b", "-", "--replace"); got.code != 0 {
		t.Errorf("of a deleted key: %+v", got)
	}
	if got := f.puts[len(f.puts)-1].Header.Get("X-Riak-Vclock"); !strings.HasSuffix(got, "d") {
		t.Errorf("the context %q is not that of the deletion", got)
	}
	if got := f.values("/buckets/b/keys/k"); len(got) != 1 || got[0] != "four" {
		t.Errorf("of a deleted key: %q", got)
	}
}

func TestLoadInterrupted(t *testing.T) {
	start(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got := runIn(ctx, `{"key":"k","value":"v"}`, "load", "b", "-"); got.code != exitFailed || !strings.Contains(got.stderr, "interrupted") {
		t.Errorf("got %+v", got)
	}
}

func TestProgressLines(t *testing.T) {
	c := counts{Stored: 900, Failed: 100, Bytes: 2500, Took: 10 * time.Second}
	for size, want := range map[int64]string{
		-1:    "900 stored, 100 failed, 90 lines/s",
		10000: "900 stored, 100 failed, 90 lines/s, 25%, about 30s left",
		2500:  "900 stored, 100 failed, 90 lines/s, 100%, about 0s left",
	} {
		if got := c.line(size); got != want {
			t.Errorf("size %d: %q, want %q", size, got, want)
		}
	}
	for want, c := range map[string]counts{
		"0 stored, 0 failed":                                               {},
		"0 stored, 7 failed, retrying: why":                                {Failed: 7, Bytes: 50, Took: time.Second, Waiting: errors.New("why")},
		"2 stored, 0 failed, 2 lines/s, 50%, about 1s left, retrying: why": {Stored: 2, Bytes: 50, Took: time.Second, Waiting: errors.New("why")},
		"0 stored, 0 failed, retrying: no node responded (nobody home)":    {Waiting: fmt.Errorf("%w: nobody home", client.ErrUnreachable)},
	} {
		if got := c.line(100); got != want {
			t.Errorf("%+v: %q, want %q", c, got, want)
		}
	}
	if got := (counts{Stored: 10, Failed: 90, Took: time.Second}).pace(); got != "1s, 10 lines/s" {
		t.Errorf("pace: %q", got)
	}
	synctest.Test(t, func(t *testing.T) {
		var b bytes.Buffer
		stop := showProgress(&b, 10000, func() counts { return c })
		time.Sleep(2*lineInterval + time.Second)
		stop()
		if got := strings.Count(b.String(), "about 30s left\n"); got != 2 {
			t.Errorf("in 11 s: %q", b.String())
		}
		b.Reset()
		show, finish := progressBar(&b, 10000)
		show(c)
		finish()
		if !strings.Contains(b.String(), "900 stored, 100 failed, 90 lines/s") || !strings.Contains(b.String(), "25%") {
			t.Errorf("bar: %q", b.String())
		}
		b.Reset()
		show, finish = progressBar(&b, 10000)
		show(counts{Bytes: 2500, Took: time.Second, Waiting: errors.New(strings.Repeat("x", 2*maxWaiting))})
		finish()
		if s := b.String(); !strings.Contains(s, "0 failed, retrying: "+strings.Repeat("x", maxWaiting)+" ") || strings.Contains(s, "25%") {
			t.Errorf("bar that waits: %q", s)
		}
	})
}
