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
			return `{"error":"R-value unsatisfied: 1/2"}`
		}
		return ""
	})
	got := clitest.Run(t, "", "export", "b", "--retry-for", "0")
	records, errorLine, _ := strings.Cut(got.Stdout, `{"error":"the export is incomplete: `)
	advice := regexp.MustCompile(`exported 500 keys; the export is incomplete. To resume, delete its last line, and use ` +
		`--after k0499 --resume (\S+)\ncartwheel: the list is incomplete after 500 names: R-value unsatisfied: 1/2`).FindStringSubmatch(got.Stderr)
	const wantedReason = `the list is incomplete after 500 names: R-value unsatisfied: 1/2"}` + "\n"
	hasAllRecords := strings.Count(records, "\n") == 500 && strings.HasSuffix(records, `"value":"k0499"}`+"\n")
	if got.Code != exit.Quorum || !hasAllRecords || errorLine != wantedReason || advice == nil {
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

// serveExport starts a stub node that passes all requests except those for metadata to handle.
func serveExport(t *testing.T, handle func(w http.ResponseWriter, r *http.Request, name string)) string {
	return clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Cartwheel-Receipt", "n=3")
		if name := path.Base(r.URL.Path); name == "cluster" || name == "props" {
			fmt.Fprint(w, `{"cluster":"stub","props":{}}`)
		} else {
			handle(w, r, name)
		}
	})).URL
}

const (
	garbledA = `{"objects":[{"key":"a","status":200,"context":"c","value":"v","meta":{"m":"\ufffd"}}]}`
	plainA   = `{"objects":[{"key":"a","status":200,"context":"c","value":"v"}]}`
	plainB   = `{"objects":[{"key":"b","status":200,"context":"c","value":"v"}]}`
	listEnd  = `{"objects":[]}`
)

// A gap must be marked before the records that it affects, because the export may be killed at any time.
func TestExportWithGapsFinishes(t *testing.T) {
	const endWithGaps = `{"objects":[],` + clitest.Gaps + "}"

	for name, c := range map[string]struct {
		want   string // the first letter of each line: its key, or "!" for an error
		reason string
		handle func(w http.ResponseWriter, r *http.Request, name string)
	}{
		"a skipped key": {"!b!", `key "a": the metadata`, func(w http.ResponseWriter, _ *http.Request, name string) {
			if name == "keys" {
				fmt.Fprint(w, garbledA+plainB+listEnd)
				return
			}
			w.Header().Set("X-Riak-Vclock", "c")
			w.Header().Set("X-Riak-Meta-M", "\xff")
		}},
		"missed writes": {"!ab!", "gap in partition 3: n3 is down", func(w http.ResponseWriter, r *http.Request, _ string) {
			if !clitest.RefuseUnlessPartial(w, r) {
				fmt.Fprint(w, plainA+plainB+endWithGaps)
			}
		}},
		"the last key is read again": {"!a!", "n3 is down", func(w http.ResponseWriter, r *http.Request, name string) {
			if name == "a" {
				w.Header().Set("X-Riak-Vclock", "c")
			} else if !clitest.RefuseUnlessPartial(w, r) {
				fmt.Fprint(w, garbledA+endWithGaps)
			}
		}},
		"a member fails later": {"a!b!", "unreachable members", func(w http.ResponseWriter, r *http.Request, _ string) {
			if r.FormValue("start") == "" {
				fmt.Fprint(w, plainA+`{"error":"n3 is down","code":"may_miss_writes"}{`)
			} else if !clitest.RefuseUnlessPartial(w, r) {
				fmt.Fprint(w, plainB+endWithGaps)
			}
		}},
		"PreviousRelease": {"!ab!", "can miss writes", func(w http.ResponseWriter, r *http.Request, name string) {
			if name != "keys" {
				w.Header().Set("X-Riak-Vclock", "c")
				return
			}
			w.Header().Set("X-Cartwheel-Warning", previousWarnings(r)+clitest.PreviousGapWarning)
			fmt.Fprint(w, `{"keys":["a","b"]}{"keys":[]}`)
		}},
	} {
		got := clitest.Run(t, "", "export", "b", "--endpoint", serveExport(t, c.handle))
		lines := regexp.MustCompile(`(?m)^{"key":"(.).*\n`).ReplaceAllString(got.Stdout, "$1")
		lines = regexp.MustCompile(`{"error":.*\n`).ReplaceAllString(lines, "!")
		if got.Code != exit.Partial || lines != c.want || !strings.Contains(got.Stderr, c.reason) || strings.Contains(got.Stderr, "--after") {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// previousWarnings returns what a node of the PreviousRelease says about the parameters of a list.
func previousWarnings(r *http.Request) string {
	if r.URL.Query().Has("partial") {
		return `"partial" has no effect on a list of keys. `
	}
	return ""
}

func TestExportContinuesAfterTheTimeoutOfAList(t *testing.T) {
	node := serveExport(t, func(w http.ResponseWriter, r *http.Request, _ string) {
		if r.FormValue("start") == "" {
			fmt.Fprint(w, plainA+`{"error":"timeout"}`)
		} else {
			fmt.Fprint(w, plainB+listEnd)
		}
	})
	if got := clitest.Run(t, "", "export", "b", "--retry-for", "0", "--endpoint", node); got.Code != 0 || strings.Count(got.Stdout, "\n") != 2 {
		t.Errorf("%+v", got)
	}
}

func TestExportFailsInsteadOfSkippingAKey(t *testing.T) {
	for name, handle := range map[string]func(w http.ResponseWriter, r *http.Request, name string){
		"the list makes no progress": func(w http.ResponseWriter, _ *http.Request, _ string) { fmt.Fprint(w, `{"error":"timeout"}`) },
		"a key cannot be read again": func(w http.ResponseWriter, _ *http.Request, name string) {
			if name == "a" {
				w.WriteHeader(http.StatusServiceUnavailable)
			} else {
				fmt.Fprint(w, garbledA+plainB+listEnd)
			}
		},
		"a deletion cannot be confirmed": func(w http.ResponseWriter, r *http.Request, name string) {
			switch {
			case name == "a":
				http.Error(w, "not found", http.StatusNotFound)
			case r.FormValue("values") == "true":
				fmt.Fprint(w, garbledA+plainB+listEnd)
			default:
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		},
	} {
		got := clitest.Run(t, "", "export", "b", "--endpoint", serveExport(t, handle))
		if got.Code != exit.Quorum || !strings.HasPrefix(got.Stdout, `{"error":`) {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// Each outage is shorter than --retry-for, but all of them together are longer.
func TestExportRetriesWhileItAdvances(t *testing.T) {
	failures := map[string]int{}
	clitest.ServeBucket(t, manyKeys(30), "siblings", func(key string) string {
		if failures[key]++; failures[key] < 6 {
			return `{"error":"R-value unsatisfied: 1/2"}`
		}
		return ""
	})
	if got := clitest.Run(t, "", "export", "b", "--retry-for", "5s"); got.Code != 0 || strings.Count(got.Stdout, "\n") != 30 {
		t.Errorf("%+v", got)
	}
}

func TestExportRetriesTemporaryFailures(t *testing.T) {
	tries := 0
	clitest.ServeBucket(t, manyKeys(10), "siblings", func(key string) string {
		if key == "k0003" {
			if tries++; tries < 20 { // The client alone gives up sooner.
				return `{"error":"R-value unsatisfied: 1/2"}`
			}
		}
		return ""
	})
	if got := clitest.Run(t, "", "export", "b"); got.Code != 0 || strings.Count(got.Stdout, "\n") != 10 || tries != 20 {
		t.Errorf("%d tries, %+v", tries, got)
	}
}

// A key that is still listed has not been deleted, even if a read does not find it yet.
func TestExportWaitsForAListedKey(t *testing.T) {
	for _, isPreviousRelease := range []bool{false, true} {
		var reads atomic.Int64
		var isDeleted atomic.Bool
		node := serveExport(t, func(w http.ResponseWriter, r *http.Request, name string) {
			if isPreviousRelease {
				w.Header().Set("X-Cartwheel-Warning", previousWarnings(r))
			}

			switch {
			case name == "a" && (reads.Add(1) < 5 || isDeleted.Load()):
				http.Error(w, "not found", http.StatusNotFound)
			case name == "a":
				w.Header().Set("X-Riak-Vclock", "c")
			case r.FormValue("values") == "true":
				fmt.Fprint(w, garbledA+listEnd)
			case r.FormValue("keys") == "stream":
				fmt.Fprint(w, `{"keys":["a"]}{"keys":[]}`)
			case isDeleted.Load():
				fmt.Fprint(w, `{"keys":[]}`)
			default:
				fmt.Fprint(w, `{"keys":["a"]}`)
			}
		})

		got := clitest.Run(t, "", "export", "b", "--retry-for", "0", "--endpoint", node)
		if got.Code != exit.Quorum || !strings.Contains(got.Stderr, `the key "a" is in the bucket's key list`) {
			t.Errorf("without retries: %+v", got)
		}
		if got := clitest.Run(t, "", "export", "b", "--endpoint", node); got.Code != 0 || strings.Count(got.Stdout, "\n") != 1 {
			t.Errorf("with retries: %+v", got)
		}

		isDeleted.Store(true)
		clitest.Run(t, "", "export", "b", "--endpoint", node).Expect(t, "a deleted key", 0, "", "exported 0 keys")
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
