package bulkcmd_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/tools/recordfile"
)

func TestLoadStoresEveryLine(t *testing.T) {
	f := clitest.StartFakeNode(t)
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
	for bucket, got := range map[string]clitest.Result{
		"file":  clitest.Run(t, "", "load", "file", file),
		"stdin": clitest.Run(t, in.String(), "load", "stdin", "-", "--clients", "3", "--w", "1"),
	} {
		if got.Code != 0 || !strings.HasPrefix(got.Stdout, "stored 501, failed 0 (") || got.Stderr != "" {
			t.Errorf("%s: %+v", bucket, got)
		}
		for i := range 500 {
			path := fmt.Sprintf("/buckets/%s/keys/k%d", bucket, i)
			if v := f.Values(path); len(v) != 1 || v[0] != fmt.Sprintf("v%d", i) {
				t.Errorf("%s holds %q", path, v)
			}
		}
	}
	clitest.Run(t, "", "load", "b", filepath.Join(t.TempDir(), "none")).Expect(t, "no file", 1, "", "no such file")
	clitest.Run(t, "", "load", "b", t.TempDir()).Expect(t, "directory", 1, "", "is a directory")
}

// load fails immediately if no node is reachable, and proceeds if any node responds.
func TestLoadNeedsOneNode(t *testing.T) {
	f := clitest.StartFakeNode(t)
	node := os.Getenv(config.EndpointVariable)
	unreachable := strings.Join([]string{clitest.RefusingAddress(t), clitest.RefusingAddress(t), clitest.RefusingAddress(t), clitest.RefusingAddress(t), clitest.RefusingAddress(t)}, ",")
	line := `{"key":"k","value":"v"}`
	t.Setenv(config.EndpointVariable, unreachable)
	got := clitest.Run(t, line, "load", "b", "-")
	got.Expect(t, "no node", 1, "", "cartwheel: no node responded (", `start a cluster with "cartwheel dev"`)
	t.Setenv(config.EndpointVariable, unreachable+","+node)
	if got := clitest.Run(t, line, "load", "b", "-"); got.Code != 0 {
		t.Errorf("one node of six: %+v", got)
	}
	for _, status := range []int{http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusNotFound} {
		f.PingStatus = status
		t.Setenv(config.EndpointVariable, node)
		if got := clitest.Run(t, line, "load", "b", "-"); got.Code != 0 {
			t.Errorf("status %d of /ping: %+v", status, got)
		}
	}
}

func TestLoadReportsFailedLines(t *testing.T) {
	f := clitest.StartFakeNode(t)
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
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
	got := clitest.Run(t, in, "load", "bucket", "-")
	if got.Code != exit.Failed || !strings.HasPrefix(got.Stdout, "stored 2, failed 4 (") {
		t.Errorf("got %+v", got)
	}
	want := `line 2: the JSON object is incomplete; each line must be one JSON object
line 3: key "refused": the node rejected the request: the value is larger than 10 bytes
line 4: the record is longer than 32 MiB, which is the limit for one record
line 5: key "c": unknown field "valeu"; use --columns to store all fields as one JSON object, or --value FIELD to store one field and ignore the others
cartwheel: standard input: 4 of 6 records could not be stored
`
	progress := regexp.MustCompile(`(?m)^\d+ stored, \d+ failed.*\n`) // progress lines appear on a slow machine
	if errs := progress.ReplaceAllString(got.Stderr, ""); errs != want {
		t.Errorf("errors:\n%s\nwant:\n%s", errs, want)
	}
	// Records that fail for the same reason are reported together.
	got = clitest.Run(t, in+strings.Repeat("no\n", 25), "load", "again", "-")
	if !strings.Contains(got.Stderr, "\nline 7: each line must be one JSON object (also line 8, line 9, line 10, line 11, 20 more)\n") {
		t.Errorf("got %+v", got)
	}
	// Only the first reasons are listed if there are many.
	in = ""
	for i := range 25 {
		in += fmt.Sprintf("{\"key\":\"k\",\"v%d\":1}\n", i)
	}
	got = clitest.Run(t, in, "load", "bucket", "-")
	if !strings.HasPrefix(got.Stdout, "stored 0, failed 25 (") || !strings.Contains(got.Stderr, "and 15 more\n") ||
		!strings.HasPrefix(progress.ReplaceAllString(got.Stderr, ""), "line 1: ") || strings.Contains(got.Stderr, "line 11:") {
		t.Errorf("got %+v", got)
	}
}

func TestLoadStopsOnError(t *testing.T) {
	f := clitest.StartFakeNode(t)
	in := "{\"key\":\"a\",\"value\":\"1\"}\nbad\n" + strings.Repeat("{\"key\":\"b\",\"value\":\"1\"}\n", 1000)
	got := clitest.Run(t, in, "load", "bucket", "-", "--clients", "1", "--batch", "1", "--stop-on-error")
	if got.Code != exit.Failed || !strings.Contains(got.Stderr, "stopped at line 2") {
		t.Errorf("got %+v", got)
	}
	// One more record may have been in flight.
	if n := len(f.Puts); n > 2 {
		t.Errorf("%d lines were stored after the failure", n-1)
	}
}

func TestLoadNeitherCountsNorRepeatsAForgottenWrite(t *testing.T) {
	f := clitest.StartFakeNode(t)
	writes := 0
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		if r.Method != http.MethodPut {
			return false
		}
		writes++
		w.Header().Set("X-Cartwheel-Outcome", "unknown")
		http.Error(w, "forgotten", http.StatusConflict)
		return true
	}

	got := clitest.Run(t, `{"key":"a","value":"1"}`+"\n", "load", "x", "-")
	if got.Code == 0 || !strings.HasPrefix(got.Stdout, "stored 0, failed 1") || writes != 1 {
		t.Errorf("after %d writes, got %+v", writes, got)
	}
}

func TestLoadRetriesWithTheSameRequestID(t *testing.T) {
	f := clitest.StartFakeNode(t)
	ids := map[string]map[string]bool{}
	tries := map[string]int{}
	f.Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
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
	got := clitest.Run(t, "{\"key\":\"a\",\"value\":\"1\"}\n{\"key\":\"b\",\"value\":\"2\"}\n", "load", "x", "-")
	if got.Code != 0 || !strings.HasPrefix(got.Stdout, "stored 2, failed 0 (") {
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
	f := clitest.StartFakeNode(t)
	line := `{"key":"k","value":"%s"}`
	clitest.Run(t, fmt.Sprintf(line, "one"), "load", "b", "-")
	clitest.Run(t, fmt.Sprintf(line, "two"), "load", "b", "-", "--replace")
	if got := f.Values("/buckets/b/keys/k"); len(got) != 1 || got[0] != "two" {
		t.Errorf("with --replace: %q", got)
	}
	code := clitest.Run(t, fmt.Sprintf(line, "three"), "load", "b", "-").Code
	if got := f.Values("/buckets/b/keys/k"); code != exit.Failed || len(got) != 1 || got[0] != "two" {
		t.Errorf("without: %q", got)
	}
	clitest.Run(t, "", "delete", "b", "k")
	if got := clitest.Run(t, fmt.Sprintf(line, "four"), "load", "b", "-", "--replace"); got.Code != 0 {
		t.Errorf("of a deleted key: %+v", got)
	}
	if got := f.Puts[len(f.Puts)-1].Header.Get("X-Riak-Vclock"); !strings.HasSuffix(got, "d") {
		t.Errorf("the context %q is not that of the deletion", got)
	}
	if got := f.Values("/buckets/b/keys/k"); len(got) != 1 || got[0] != "four" {
		t.Errorf("of a deleted key: %q", got)
	}
}

func TestLoadInterrupted(t *testing.T) {
	clitest.StartFakeNode(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got := clitest.RunContext(ctx, `{"key":"k","value":"v"}`, "load", "b", "-"); got.Code != exit.Failed || !strings.Contains(got.Stderr, "interrupted") {
		t.Errorf("got %+v", got)
	}
}
