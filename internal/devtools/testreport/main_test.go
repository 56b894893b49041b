package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// events returns the output and then the result of a test in package a. An empty name stands for the package itself.
func events(test, action string, output ...string) string {
	var b strings.Builder
	for _, line := range output {
		_ = json.NewEncoder(&b).Encode(event{Action: "output", Package: "cartwheel/a", Test: test, Output: line + "\n"})
	}
	_ = json.NewEncoder(&b).Encode(event{Action: action, Package: "cartwheel/a", Test: test})
	return b.String()
}

func TestReport(t *testing.T) {
	good := events("TestGood", "pass", "=== RUN   TestGood", "    a_test.go:1: chatter")
	passed, failed := events("", "pass", "PASS"), events("", "fail", "FAIL")
	skip := func(test, reason string) string {
		return events(test, "skip", "    a_test.go:1: chatter", "    a_test.go:2: "+reason, "--- SKIP: "+test)
	}
	for name, c := range map[string]struct {
		events, expectedSkips string
		ok                    bool
		want, wantInLog       string
	}{
		"skips are grouped": {ok: true,
			events: good + skip("TestA", "this test needs the program jq") + skip("TestB", "this test needs the program curl") +
				skip("TestC", "this test needs the program jq") + skip("TestD", "make test-long runs it") + skip("TestE", "no disk in /root") + passed,
			want: "Skipped 1 that other targets run: make test-long.\n" +
				"Skipped 3 for lack of these programs: curl, jq. \"sudo make deps\" installs them on Debian.\n" +
				"Skipped 1 for other reasons, such as a TestE: no disk in /root\n1 passed, 0 failed, 5 skipped\n",
			wantInLog: "SKIP a TestB: this test needs the program curl\n"},
		"an unexpected skip fails": {expectedSkips: "# comment\n\n^log a TestA: \n",
			events: good + skip("TestA", "make check runs it") + skip("TestB", "make check runs it") + passed,
			want: "--- FAIL: a TestB\n    the test was skipped unexpectedly: make check runs it\n\n" +
				"Skipped 1 that other targets run: make check.\n1 passed, 1 failed, 1 skipped\n"},
		"a long message is cut, and a failed subtest counts once": {
			events: good + events("TestBad/x", "fail", "    a_test.go:2: got 1, want 2", "    a_test.go:3: log:", "1", "2", "3", "4", "5", "the end") +
				events("TestBad", "fail", "--- FAIL: TestBad") + failed,
			want: "--- FAIL: a TestBad/x\n    a_test.go:2: got 1, want 2\n    a_test.go:3: log:\n1\n2\n3\n4\n5\n        ...\n\n" +
				"1 passed, 1 failed, 0 skipped\n",
			wantInLog: "the end"},
		"a crash after a failed test": {
			events: events("TestBad", "fail") + events("TestCut", "run", "panic: in the middle") + failed,
			want:   "panic: in the middle\n\n0 passed, 2 failed, 0 skipped\n"},
		"a failed build": {
			events: `{"ImportPath":"a","Action":"build-output","Output":"a.go:3: undefined: x\n"}` + "\n" + failed,
			want:   "a.go:3: undefined: x\nFAIL a\n"},
		"go test is killed": {events: good, want: "go test exited before this package had finished"},
		"no test runs":      {events: "go: no such tool\n" + passed, want: "go: no such tool\n"},
		"only benchmarks":   {ok: true, events: events("BenchmarkA", "run", "BenchmarkA 1 5 ns/op") + passed, want: "1 passed"},
	} {
		t.Run(name, func(t *testing.T) {
			logPath, skipsPath := filepath.Join(t.TempDir(), "new", "log"), ""
			if c.expectedSkips != "" {
				skipsPath = filepath.Join(t.TempDir(), "skips")
				if err := os.WriteFile(skipsPath, []byte(c.expectedSkips), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var out strings.Builder
			ok, err := run(strings.NewReader(c.events), &out, logPath, skipsPath)
			got := strings.Replace(out.String(), "The details are in "+logPath+".\n", "", 1)
			if ok != c.ok || ok && err != nil || !strings.Contains(got, c.want) || strings.Contains(got, "chatter") {
				t.Errorf("ok = %v with error %v, want %v; printed\n%swant\n%s", ok, err, c.ok, got, c.want)
			}
			if log, err := os.ReadFile(logPath); err != nil || !strings.Contains(string(log), c.wantInLog) {
				t.Errorf("the log lacks %q: %v\n%s", c.wantInLog, err, log)
			}
		})
	}
}
