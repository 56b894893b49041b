package benchcmd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cli/output"
	"cartwheel/internal/tools/check"
)

// Many violations of one kind must not hide those of another kind.
func TestCheckPrintsEveryKind(t *testing.T) {
	r := &check.Report{Kinds: map[string]int{"stale": 30, "lost": 1}, Count: 31}
	for i := range 30 {
		r.Violations = append(r.Violations, check.Violation{Kind: "stale", Workload: "sets", Key: "k", Text: fmt.Sprintf("number %d", i)})
	}
	r.Violations = append(r.Violations, check.Violation{Kind: "lost", Workload: "sets", Key: "k", Text: "the\x1b[31mlast"})
	got := renderCheck(output.MakePalette(false), r, "")
	want := []string{"\nstale: sets/k: number 9\n", "\nlost: sets/k: the\\x1b[31mlast\n", "\nand 20 more violations of kind stale; ", "\nnot clean: 1 lost, 30 stale in 0 operations"}
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("the output lacks %q:\n%s", w, got)
		}
	}
	if strings.Contains(got, "number 10\n") {
		t.Errorf("too many are printed:\n%s", got)
	}
}

func TestCheckProgressLine(t *testing.T) {
	p := check.Progress{Phase: "load", Elapsed: 5400 * time.Millisecond, For: time.Minute, Fault: "kill n2"}
	p.OK, p.Unknown = 12, 3
	if got, want := formatCheckProgress(p), "load: 12 ok, 3 unknown, 0 failed, 5s of 1m0s, fault: kill n2"; got != want || checkFractionDone(p) != 0.09 {
		t.Errorf("got %q, %v; want %q", got, checkFractionDone(p), want)
	}
	p.Keys, p.KeysDone, p.Fault = 40, 10, ""
	if got, want := formatCheckProgress(p), "load: 12 ok, 3 unknown, 0 failed, 10 of 40 keys"; got != want || checkFractionDone(p) != 0.25 {
		t.Errorf("got %q, %v; want %q", got, checkFractionDone(p), want)
	}
	if checkFractionDone(check.Progress{}) != 0 {
		t.Error("the fraction of an empty run is not 0")
	}
}

func TestCheckWarnsOfOneEndpoint(t *testing.T) {
	for _, test := range []struct {
		endpoints []string
		quorums   *check.Quorums
		warns     bool
	}{
		{[]string{"a"}, &check.Quorums{N: 3, R: 1, W: 3}, true},
		{[]string{"a", "b"}, &check.Quorums{N: 3, R: 1, W: 3}, false},
		{[]string{"a"}, &check.Quorums{N: 1, R: 1, W: 1}, false},
		{[]string{"a"}, nil, false},
	} {
		report := &check.Report{Clean: true, Info: check.Info{Endpoints: test.endpoints, Quorums: test.quorums}}

		text := renderCheck(output.NewPalette(new(strings.Builder)), report, "")
		if strings.Contains(text, "weak test") != test.warns {
			t.Errorf("%+v: got %s", test, text)
		}
	}
}

func TestLastLineOfCheckNamesExemptStaleReads(t *testing.T) {
	const run = " in 0 operations by 0 clients, 0 faults, seed 0; "
	const remedy = " (for fresh reads, read and write with consistency=quorum"

	for _, test := range []struct {
		r, stale   int
		violations map[string]int
		want       string
	}{
		{2, 0, nil, "clean: no violations" + run},
		{2, 7, nil, "clean: no violations" + run + "sloppy quorums allowed 7 stale reads" + remedy + "); "},
		{2, 1, map[string]int{"lost": 2}, "not clean: 2 lost" + run + "sloppy quorums allowed 1 stale read" + remedy + "); "},
		{1, 7, nil, "clean: no violations" + run + "R+W<=N allowed 7 stale reads" + remedy + " instead of this R and W); "},
	} {
		counts := &check.QuorumsReport{Exempt: 9, ExemptStale: test.stale}
		report := &check.Report{
			Clean: test.violations == nil, Kinds: test.violations,
			Info:      check.Info{Quorums: &check.Quorums{N: 3, R: test.r, W: 2}},
			Workloads: []*check.WorkloadReport{{Name: "sets"}, {Name: "quorums", Quorums: counts}},
		}

		text := renderCheck(output.MakePalette(false), report, "file")
		if !strings.HasSuffix(text, "\n"+test.want+"history in file\n") {
			t.Errorf("want the last line %q, got:\n%s", test.want, text)
		}
	}
}
