package main

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

const sample = "testdata/votes/votes.go"

func wantReport(t *testing.T, o options, want string) {
	t.Helper()
	var out strings.Builder
	if err := o.mutate(t.Context(), []string{sample}, &out); err != nil {
		t.Fatal(err)
	}

	if got := "\n" + strings.ReplaceAll(out.String(), sample+":", ""); got != want {
		t.Errorf("the report is:%s\nwant:%s", got, want)
	}
}

// One of the mutants that are caught loops for ever.
func TestSurvivorsAreTheGapsOfTheTests(t *testing.T) {
	longtest.Heavy(t)
	o := options{pattern: "WithGaps", budget: time.Minute, resultDir: t.TempDir()}
	wantReport(t, o, `
6: isDurable: drop the term isSynced (unreached)
8: isAcknowledged: make true err == nil (unreached)
12: needed: swap min(max(w, lowest), owners) (unreached)
16: deliver: negate err != nil (unnoticed)
16: deliver: drop the branch err != nil (unreached)
18: deliver: return nil for err (unreached)
20: deliver: omit remove() (unnoticed)
27: drain: negate len(queue) == 0 || queue == nil (unnoticed)
27: drain: drop the term queue == nil (unreached)
==  14 mutants, 14 tried, 9 survived
`)

	o.pattern = "WithGaps|Errors"
	o.isAgain = true
	wantReport(t, o, `
6: isDurable: drop the term isSynced (unreached)
12: needed: swap min(max(w, lowest), owners) (unreached)
20: deliver: omit remove() (unnoticed)
27: drain: negate len(queue) == 0 || queue == nil (unnoticed)
27: drain: drop the term queue == nil (unreached)
==  14 mutants, 9 tried, 5 survived
`)
}

func TestMistakesAreNotReportedAsResults(t *testing.T) {
	longtest.Heavy(t)
	for _, test := range []struct{ files, pattern, want string }{
		{"", ".", "name the source files"},
		{"testdata/votes/votes_test.go", ".", "name the source files"},
		{"testdata/votes", ".", "not the path of a Go file"},
		{sample + " main.go", ".", "different packages"},
		{sample, "Missing", "no test of testdata/votes matches"},
		{sample, "Broken", "TestBroken fails although no mutant is in effect"},
	} {
		o := options{pattern: test.pattern, resultDir: t.TempDir()}
		err := o.mutate(t.Context(), strings.Fields(test.files), t.Output())
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q with the tests %q: the error is %v, want %q", test.files, test.pattern, err, test.want)
		}
	}
}
