package datacmd_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/index"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
)

func TestScanThatMayMissWritesPrintsItsResultAndExitsWith7(t *testing.T) {
	const object = `{"objects":[{"key":"a","status":200,"value":"v"}]%s}`
	for _, test := range []struct{ command, body, want, warning string }{
		{"count b", `{"count":1}%.0s`, "1\n", coverage.MissedWritesWarning},
		{"keys b", `{"keys":["a"]}{"keys":[]%s}`, "a\n", coverage.MissedWritesWarning},
		{"keys b --json", `{"keys":["a"]}{"keys":[]%s}`, "{\"keys\": [\n  \"a\"\n]}\n", coverage.MissedWritesWarning},
		{"keys b --values", object, "a\tv\n", coverage.MissedWritesWarning},
		{"buckets", `{"buckets":["a"]}{"buckets":[]%s}`, "a\n", coverage.MissedWritesWarning},
		{"query b $key a z", `{"keys":["a"]%s}`, "a\n", coverage.MissedWritesWarning},
		{"query b x_bin a --partial", `{"keys":["a"]%s}`, "a\n", index.UncertainWarning},
	} {
		run := func(header, field string) clitest.Result {
			server := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, r *http.Request) {
				isScan := strings.Contains(r.URL.Path, "/buckets")
				if isScan && r.FormValue("scope") != "cluster" {
					t.Errorf("%s does not read all zones: %s", test.command, r.URL)
				}
				w.Header().Set("X-Cartwheel-Warning", header)
				fmt.Fprintf(w, test.body, field)
			}))
			return clitest.Run(t, "", append(strings.Fields(test.command), "--endpoint", server.URL)...)
		}

		run("Another warning.", "").Expect(t, test.command+" with another warning", 0, test.want, "Another warning")
		run("Another warning. "+test.warning, "").Expect(t, test.command, 7, test.want, "writes")
		if test.command != "count b" { // A count sends its headers only at the end.
			run("", fmt.Sprintf(`,"warning":%q`, test.warning)).Expect(t, test.command+" with a late warning", 7, test.want, "writes")
		}
	}
}

func TestPartialDropExitsWith7WithoutARetry(t *testing.T) {
	for name, ending := range map[string]string{
		"this release":    `"partial":true,"error":"Keys remain."`,
		"PreviousRelease": `"done":true,"warning":"Keys remain."`,
	} {
		var requests atomic.Int64
		server := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, _ *http.Request) {
			requests.Add(1)
			fmt.Fprintf(w, `{"before":"2026-01-31T12:00:00Z","dropped":1,%s}`, ending)
		}))

		got := clitest.Run(t, "", "bucket", "drop", "b", "--yes", "--endpoint", server.URL)
		got.Expect(t, name, 7, "dropped 1 key from b\n", "the drop is incomplete: Keys remain.", "--before 2026-01-31T12:00:00Z")
		if requests.Load() != 1 {
			t.Errorf("%s: the drop was sent %d times", name, requests.Load())
		}
	}
}

func TestDoubtfulWriteExitsWith7(t *testing.T) {
	run := func(command, warning string) clitest.Result {
		server := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Cartwheel-Warning", warning)
			w.WriteHeader(http.StatusNoContent)
		}))
		return clitest.Run(t, "", append(strings.Fields(command), "--endpoint", server.URL)...)
	}

	for _, command := range []string{"put b k v", "delete b k", "incr b k --type counters --quiet"} {
		run(command, "Another warning.").Expect(t, command, 0, "", "Another warning")
		for _, warning := range keyops.DoubtfulWriteWarnings {
			run(command, warning).Expect(t, command, 7, "", warning)
		}
	}
	run("incr b k --type counters", "").Expect(t, "an update without its value", 7, "", "returned no value")
}

func TestIndexWhoseValuesCannotBeCountedExitsWith7(t *testing.T) {
	clitest.StartFakeNode(t).Intercept = func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
		switch {
		case r.Method == http.MethodPut:
			w.WriteHeader(http.StatusNoContent)
		case r.URL.Query().Has("count_terms"):
			http.Error(w, "the disk has failed", http.StatusInternalServerError)
		default:
			fmt.Fprint(w, `{"props":{},"indexes":{"a_bin":{"from":"/a","state":"ready"}}}`)
		}
		return true
	}
	clitest.Run(t, "", "index", "add", "b", "a_bin", "/a").Expect(t, "index add", 7, "the index a_bin of the bucket b is ready\n", "could not count")
}

func TestInterruptedWatchSucceedsOnlyIfItFollows(t *testing.T) {
	for flag, want := range map[string]int{"--follow=true": 0, "--follow=false": 1} {
		ctx, interrupt := context.WithCancel(t.Context())
		server := clitest.StartServer(t, rawhttp.AsNode(func(w http.ResponseWriter, _ *http.Request) {
			interrupt()
			fmt.Fprint(w, `{"cursor":"c"}`)
		}))
		if got := clitest.RunContext(ctx, "", "watch", "b", flag, "--endpoint", server.URL); got.Code != want {
			t.Errorf("%s: %+v", flag, got)
		}
		interrupt()
	}
}
