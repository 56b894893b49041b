package datacmd_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/testkit/clitest"
	"cartwheel/internal/testkit/rawhttp"
)

// runAgainst runs a command against a stub node.
func runAgainst(t *testing.T, command string, node http.HandlerFunc) clitest.Result {
	server := clitest.StartServer(t, rawhttp.AsNode(node))
	return clitest.Run(t, "", append(strings.Fields(command), "--endpoint", server.URL)...)
}

func TestScanThatMayMissWritesPrintsItsResultAndExitsWith7(t *testing.T) {
	for _, test := range []struct{ command, body, want string }{
		{"count b", `{"count":1%s}`, "1\n"},
		{"keys b", `{"keys":["a"]}{"keys":[]%s}`, "a\n"},
		{"keys b --limit 1", `{"keys":["a"]}{"keys":[]%s}`, "a\n"},
		{"keys b --json", `{"keys":["a"]}{"keys":[]%s}`, "{\"keys\": [\n  \"a\"\n]}\n"},
		{"keys b --values", `{"objects":[{"key":"a","status":200,"value":"v"}]%s}`, "a\tv\n"},
		{"buckets", `{"buckets":["a"]}{"buckets":[]%s}`, "a\n"},
		{"query b $key a z", `{"keys":["a"]%s}`, "a\n"},
	} {
		warnsOf := func(warning string) http.HandlerFunc {
			return func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("X-Cartwheel-Warning", warning)
				fmt.Fprintf(w, test.body, "")
			}
		}

		runAgainst(t, test.command, func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("scope") != "cluster" {
				t.Errorf("%s does not read all zones: %s", test.command, r.URL)
			}
			if !clitest.RefuseUnlessPartial(w, r) {
				fmt.Fprintf(w, test.body, ","+clitest.Gaps)
			}
		}).Expect(t, test.command, 7, test.want, "gap in partition 3: n3 is down", "the results are partial")

		outage := runAgainst(t, test.command, func(w http.ResponseWriter, r *http.Request) {
			if r.FormValue("partial") != "" {
				t.Errorf("%s accepts any gap: %s", test.command, r.URL)
			}
			http.Error(w, "most owners are down; add partial=true to accept that", http.StatusServiceUnavailable)
		})
		outage.Expect(t, test.command+" without most owners", 5, "", "most owners are down")
		if strings.Contains(outage.Stderr, "partial=true") {
			t.Errorf("%s suggests a parameter that its user cannot set: %s", test.command, outage.Stderr)
		}

		runAgainst(t, test.command, warnsOf("Another warning.")).Expect(t, test.command+" with another warning", 0, test.want, "Another warning")
		runAgainst(t, test.command, warnsOf("Another warning. "+clitest.PreviousGapWarning)).
			Expect(t, test.command+" with the PreviousRelease", 7, test.want, "Another warning", "can miss writes")
	}
}

func TestMemberFailsDuringAList(t *testing.T) {
	node := func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("partial") == "true" {
			fmt.Fprintf(w, `{"keys":["a","b"]}{"keys":[],%s}`, clitest.Gaps)
			return
		}
		if r.FormValue("start") == "" {
			fmt.Fprint(w, `{"keys":["a"]}`)
		}
		fmt.Fprint(w, `{"error":"n3 is down","code":"may_miss_writes"}{`)
	}

	runAgainst(t, "keys b --sort", node).Expect(t, "sorted", 7, "a\nb\n", "n3 is down")
	runAgainst(t, "keys b", node).Expect(t, "unsorted", 5, "a\n", "the list is incomplete after 1 name: n3 is down")
}

func TestPartialQueryOfThePreviousReleaseExitsWith7(t *testing.T) {
	runAgainst(t, "query b x_bin a --partial", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Cartwheel-Warning", "Some members are unreachable, so the results may not reflect writes that relied on fallback nodes.")
		fmt.Fprint(w, `{"keys":["a"]}`)
	}).Expect(t, "query", 7, "a\n", "fallback nodes")
}

func TestDropContinuesWithItsCutoffIfItMayMissWrites(t *testing.T) {
	const cutoff = "2026-01-31T12:00:00Z"
	var strictRequests atomic.Int64
	got := runAgainst(t, "bucket drop b --yes", func(w http.ResponseWriter, r *http.Request) {
		ending := `"dropped":0,"error":"n3 is down","code":"may_miss_writes"`
		switch {
		case r.FormValue("partial") == "true" && r.FormValue("before") == cutoff:
			ending = `"dropped":3,"partial":true,"error":"Keys remain."`
		case strictRequests.Add(1) == 1:
			ending = strings.Replace(ending, "0", "2", 1)
		}
		fmt.Fprintf(w, `{"before":%q,%s}`, cutoff, ending)
	})
	got.Expect(t, "drop", 7, "dropped 5 keys from b\n", "Keys remain.")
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
