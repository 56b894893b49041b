package previous

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// result is the outcome of one old test. Slashes separate the parts of its name.
type result struct {
	Name, Status, Message string
}

// Any other status means that a test was skipped.
const (
	passed  = "passed"
	failed  = "failed"
	leftOut = "left out"
)

func hasFailure(results []result) bool {
	return slices.ContainsFunc(results, func(r result) bool { return r.Status == failed })
}

// exceptions is the section of exceptions.yaml for one suite.
type exceptions struct {
	LeftOut     map[string]string `yaml:"left_out"` // the reason for each test or group of tests
	Differences map[string]difference
}

// difference describes the expected failure of one test.
type difference struct {
	Message  string // a part of the failure message
	Corrects string // the wrong result that the test expects
}

func readExceptions(t *testing.T) (listed map[string]exceptions) {
	file, err := os.Open("exceptions.yaml")
	must(t, err)
	defer file.Close()

	decoder := yaml.NewDecoder(file)
	decoder.KnownFields(true)
	must(t, decoder.Decode(&listed))

	for name := range listed {
		if suites[name] == nil {
			t.Fatalf("exceptions.yaml has a section for the unknown suite %q", name)
		}
	}
	return listed
}

func belongsTo(test, group string) bool { return strings.HasPrefix(test+"/", group+"/") }

func (e exceptions) leavesOut(test string) bool {
	for group := range e.LeftOut {
		if belongsTo(test, group) {
			return true
		}
	}
	return false
}

// report is the outcome of one suite.
type report struct {
	ran, differing, leftOut int
	problems                []string
}

func (r *report) addProblem(format string, args ...any) {
	r.problems = append(r.problems, fmt.Sprintf(format, args...))
}

// compare checks the results of a suite against its exceptions. These describe the latest release, so for any other commit,
// every difference is a problem, and an unused entry is not.
func (e exceptions) compare(results []result, isLatest bool) report {
	var r report
	for _, test := range results {
		switch {
		case test.Status == leftOut || e.leavesOut(test.Name):
			r.leftOut++
		case test.Status == passed:
			r.ran++
		case test.Status == failed:
			r.ran++
			r.differing++
			expected, isListed := e.Differences[test.Name]
			if !isLatest || !isListed || !strings.Contains(test.Message, expected.Message) {
				r.addProblem("the old test %q fails with the current packages; restore the old behaviour, "+
					"or list the wrong result in exceptions.yaml:\n%s", test.Name, test.Message)
			}
		default:
			r.addProblem("the old test %q was skipped: %s", test.Name, test.Message)
		}
	}

	if r.ran <= r.leftOut {
		r.addProblem("only %d tests ran, and %d were left out", r.ran, r.leftOut)
	}
	if isLatest {
		e.checkEntries(results, &r)
	}
	return r
}

// checkEntries reports the entries that are incomplete or no longer needed.
func (e exceptions) checkEntries(results []result, r *report) {
	for name, d := range e.Differences {
		if d.Message == "" || d.Corrects == "" {
			r.addProblem(`the entry %q in exceptions.yaml needs the fields "message" and "corrects"`, name)
		}
		hasFailed := slices.ContainsFunc(results, func(test result) bool { return test.Name == name && test.Status == failed })
		if !hasFailed || e.leavesOut(name) {
			r.addProblem("the old test %q no longer differs, or has not run; remove its entry from exceptions.yaml", name)
		}
	}

	for group, reason := range e.LeftOut {
		if reason == "" {
			r.addProblem("the entry %q in exceptions.yaml needs a reason", group)
		}
		if !slices.ContainsFunc(results, func(test result) bool { return belongsTo(test.Name, group) }) {
			r.addProblem("no old test has the name %q; remove its entry from exceptions.yaml", group)
		}
	}
}

func TestExceptions(t *testing.T) {
	failure := result{"sums/add", failed, "got 17"}
	success := result{"sums/add", passed, ""}
	expect := func(message, corrects string) exceptions {
		return exceptions{Differences: map[string]difference{"sums/add": {message, corrects}}}
	}
	omit := func(group, reason string) exceptions { return exceptions{LeftOut: map[string]string{group: reason}} }

	for name, c := range map[string]struct {
		listed   exceptions
		test     result
		isLatest bool
		problem  string
	}{
		"unlisted failure":       {exceptions{}, failure, true, "fails with"},
		"listed failure":         {expect("17", "a sum"), failure, true, ""},
		"another message":        {expect("18", "a sum"), failure, true, "fails with"},
		"another commit":         {expect("17", "a sum"), failure, false, "fails with"},
		"no wrong result":        {expect("17", ""), failure, true, "needs the fields"},
		"outdated difference":    {expect("17", "a sum"), success, true, "no longer differs"},
		"skip":                   {exceptions{}, result{"sums/add", "pending", ""}, true, "was skipped"},
		"group left out":         {omit("sums", "private"), failure, true, ""},
		"no reason":              {omit("sums", ""), failure, true, "needs a reason"},
		"part of a name":         {omit("sum", "private"), success, true, "no old test"},
		"name of a later commit": {omit("sum", "private"), success, false, ""},
		"most tests left out":    {omit("other", "private"), success, true, "only 1 tests ran, and 2 were left out"},
	} {
		results := []result{c.test, {"other/a", passed, ""}, {"other/b", passed, ""}}
		got := strings.Join(c.listed.compare(results, c.isLatest).problems, "\n")
		if (got == "") != (c.problem == "") || !strings.Contains(got, c.problem) {
			t.Errorf("%s: got the problems %q, want %q", name, got, c.problem)
		}
	}

	if len(exceptions{}.compare(nil, true).problems) == 0 {
		t.Error("a suite without tests has passed")
	}
}
