package bulkcmd_test

import (
	"bytes"
	"fmt"
	"net/http"
	"path"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/cli"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/testkit/clitest"
)

func manyKeys(n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprintf("k%04d", i))
	}
	return keys
}

func TestExportWritesKeysInOrder(t *testing.T) {
	clitest.ServeBucket(t, manyKeys(3000), "siblings", func(key string) string {
		if key == "k0007" { // deleted after it was listed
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
	clitest.Run(t, "", "export", "b").Expect(t, "all", 0, want.String(), "exported 2999 keys\n")
	clitest.Run(t, "", "export", "b", "--after", "k2998").Expect(t, "the rest", 0, `{"key":"k2999","context":"c","value":"k2999"}`+"\n", "exported 1 key\n")
}

// A failed export must write only complete lines, end with an error line, and say how to resume.
func TestFailedExportReportsWhereToResume(t *testing.T) {
	var isRepaired atomic.Bool
	clitest.ServeBucket(t, manyKeys(1000), "siblings", func(key string) string {
		if key == "k0500" && !isRepaired.Load() {
			return `{"key":"k0500","status":503,"error":"R-value unsatisfied: 1/2"}`
		}
		return ""
	})
	got := clitest.Run(t, "", "export", "b", "--retry-for", "0")
	records, errorLine, _ := strings.Cut(got.Stdout, `{"error":"the export is incomplete: `)
	advice := regexp.MustCompile(`exported 500 keys; the export is incomplete. To resume, delete its last line, and use ` +
		`--after k0499 --resume (\S+)\ncartwheel: quorum not reached: R-value unsatisfied: 1/2`).FindStringSubmatch(got.Stderr)
	hasAllRecords := strings.Count(records, "\n") == 500 && strings.HasSuffix(records, `"value":"k0499"}`+"\n")
	if got.Code != exit.Quorum || !hasAllRecords || strings.Count(errorLine, "\n") != 1 || advice == nil {
		t.Fatalf("%d lines, %+v", strings.Count(got.Stdout, "\n"), clitest.Result{Code: got.Code, Stdout: errorLine, Stderr: got.Stderr})
	}

	isRepaired.Store(true)
	for _, c := range []struct {
		args string
		code int
		text string
	}{
		{"b --after k0499", exit.OK, "exported 500 keys"},
		{"b --after k0500", exit.Failed, "another input"},
		{"b", exit.Failed, "another input"},
		{"b --after k0499 --prefix k06", exit.Failed, "another input"},
		{"other --after k0499", exit.Failed, "another input"},
	} {
		got := clitest.Run(t, "", append([]string{"export", "--resume", advice[1]}, strings.Fields(c.args)...)...)
		if got.Code != c.code || !strings.Contains(got.Stderr, c.text) {
			t.Errorf("%s: exit code %d, %s", c.args, got.Code, got.Stderr)
		}
	}
}

func TestExportWithGapsFinishes(t *testing.T) {
	for name, c := range map[string]struct{ warning, metadata, want string }{
		"a skipped key": {"", "\xff", `key \"a\": the metadata`},
		"missed writes": {coverage.MissedWritesWarning, "m", "unreachable members"},
	} {
		node := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Cartwheel-Receipt", "n=3")
			switch path.Base(r.URL.Path) {
			case "keys":
				w.Header().Set("X-Cartwheel-Warning", c.warning)
				fmt.Fprint(w, `{"keys":["a","b"]}{"keys":[]}`)
			case "batch": // The garbled metadata makes the export read the key alone.
				fmt.Fprintln(w, `{"key":"a","status":200,"context":"c","value":"v","meta":{"m":"\ufffd"}}`)
				fmt.Fprintln(w, `{"key":"b","status":200,"context":"c","value":"v"}`)
			case "a":
				w.Header().Set("X-Riak-Vclock", "c")
				w.Header().Set("X-Riak-Meta-M", c.metadata)
			default:
				fmt.Fprint(w, `{"cluster":"stub","props":{}}`)
			}
		}))

		got := clitest.Run(t, "", "export", "b", "--endpoint", node.URL)
		lines := strings.Split(strings.TrimSpace(got.Stdout), "\n")
		marksGap := strings.Contains(lines[0], c.want) && strings.HasPrefix(lines[len(lines)-1], `{"error":`)
		if got.Code != exit.Partial || !marksGap || !strings.Contains(got.Stdout, `{"key":"b"`) || strings.Contains(got.Stderr, "--after") {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestExportRetriesTemporaryFailures(t *testing.T) {
	tries := 0
	clitest.ServeBucket(t, manyKeys(10), "siblings", func(key string) string {
		if key == "k0003" {
			if tries++; tries < 3 {
				return `{"key":"k0003","status":503,"error":"R-value unsatisfied: 1/2"}`
			}
		}
		return ""
	})
	if got := clitest.Run(t, "", "export", "b"); got.Code != 0 || strings.Count(got.Stdout, "\n") != 10 || tries != 3 {
		t.Errorf("%d tries, %+v", tries, got)
	}
}

// A key that is still listed has not been deleted, even if a read does not find it yet.
func TestExportWaitsForAListedKey(t *testing.T) {
	requests := 0
	clitest.ServeBucket(t, manyKeys(10), "siblings", func(key string) string {
		if key == "k0003" {
			if requests++; requests < 5 {
				return `{"key":"k0003","status":404,"error":"not found"}`
			}
		}
		return ""
	})
	got := clitest.Run(t, "", "export", "b", "--retry-for", "0")
	if got.Code != exit.Quorum || !strings.Contains(got.Stderr, `the key "k0003" is in the bucket's key list`) {
		t.Errorf("without retries: %+v", got)
	}
	if got := clitest.Run(t, "", "export", "b"); got.Code != 0 || strings.Count(got.Stdout, "\n") != 10 {
		t.Errorf("with retries: %+v", got)
	}
}

// If the bucket's resolve property hides siblings, the export must request them explicitly.
func TestExportOfResolvedSiblings(t *testing.T) {
	clitest.ServeBucket(t, manyKeys(2), "lww", func(string) string { return "" })
	got := clitest.Run(t, "", "export", "b")
	if got.Code != 0 || strings.Count(got.Stdout, `"value":"alone"`) != 2 {
		t.Errorf("%+v", got)
	}
}

type fullDisk struct{ free int }

func (f *fullDisk) Write(p []byte) (int, error) {
	if f.free -= len(p); f.free < 0 {
		return 0, fmt.Errorf("no space left on device")
	}
	return len(p), nil
}

func TestExportToFullDisk(t *testing.T) {
	clitest.ServeBucket(t, manyKeys(5000), "siblings", func(string) string { return "" })
	var errs bytes.Buffer
	code := cli.Run(t.Context(), clitest.Version, []string{"export", "b"}, strings.NewReader(""), &fullDisk{free: 100_000}, &errs)
	if code != exit.Failed || !strings.Contains(errs.String(), "the export is incomplete because its output could not be written: no space left on device") || strings.Contains(errs.String(), "--after") {
		t.Errorf("exit code %d, %s", code, &errs)
	}
}
