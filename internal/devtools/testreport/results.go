package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// event is one line of "go test -json"; see "go doc test2json".
type event struct {
	Action, Package, Test, Output string
	Key, Value                    string // an attribute
	Elapsed                       float64
}

// results collects the outcome of all packages.
type results struct {
	out           io.Writer
	log           *bufio.Writer
	logPath       string
	expectedSkips *regexp.Regexp // nil allows every skip

	running          map[string]*packageRun
	packages, passed int
	failures         []outcome
	skips            []outcome
}

// outcome is a failed test with its output, or a skipped test with its reason.
type outcome struct{ name, text string }

// packageRun is a package that has not finished.
type packageRun struct {
	output map[string][]string // by unfinished test; the package's own output has the name ""
	failed []string
}

func (r *results) add(line string) {
	var e event
	if err := json.Unmarshal([]byte(line), &e); err != nil {
		e.Output = line + "\n" // Another program has written to the same pipe.
	}
	// Build events have no package. A failed build is reported again as the failure of its package.
	if e.Package == "" {
		fmt.Fprint(io.MultiWriter(r.out, r.log), e.Output)
		return
	}
	pkg := strings.TrimPrefix(e.Package, "cartwheel/")
	p := r.running[pkg]
	if p == nil {
		p = &packageRun{output: map[string][]string{}}
		r.running[pkg] = p
	}
	switch e.Action {
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") && !strings.HasPrefix(e.Output, "--- ") && e.Output != e.Test+"\n" {
			p.output[e.Test] = append(p.output[e.Test], e.Output)
		}
		if strings.Contains(e.Output, " ns/op") { // A benchmark has no event for its success.
			r.passed++
		}
	case "attr":
		fmt.Fprintf(r.log, "%s %s: %s %s\n", pkg, e.Test, e.Key, e.Value)
	case "pass", "fail", "skip":
		if e.Test == "" {
			r.finishPackage(pkg, e)
		} else {
			r.finishTest(pkg, e)
		}
	}
}

func (r *results) finishTest(pkg string, e event) {
	p := r.running[pkg]
	name, text := pkg+" "+e.Test, strings.Join(p.output[e.Test], "")
	delete(p.output, e.Test)
	switch e.Action {
	case "pass":
		r.passed++
	case "skip":
		reason := skipReason(text)
		if r.expectedSkips != nil && !r.expectedSkips.MatchString(filepath.Base(r.logPath)+" "+name+": "+reason) {
			r.fail(name, "    the test was skipped unexpectedly: "+reason+"\n")
			return
		}
		r.skips = append(r.skips, outcome{name, reason})
		fmt.Fprintf(r.log, "SKIP %s: %s\n", name, reason)
	case "fail":
		hasFailedSubtest := slices.ContainsFunc(p.failed, func(test string) bool { return strings.HasPrefix(test, e.Test+"/") })
		if p.failed = append(p.failed, e.Test); text != "" || !hasFailedSubtest {
			r.fail(name, text)
		}
	}
}

func (r *results) finishPackage(pkg string, e event) {
	p := r.running[pkg]
	delete(r.running, pkg)
	if e.Action == "skip" { // The package has no tests.
		return
	}
	r.packages++
	if e.Action == "fail" {
		// The remaining output belongs to the package itself, and to the tests that were running when its process died.
		var rest []string
		for _, test := range slices.Sorted(maps.Keys(p.output)) {
			rest = append(rest, p.output[test]...)
		}
		if text := strings.Join(rest, ""); len(p.failed) == 0 || crashStart.MatchString(text) {
			r.fail(pkg, text)
		} else {
			fmt.Fprint(r.log, text)
		}
	}
	fmt.Fprintf(r.log, "%s %s after %.1f s\n", e.Action, pkg, e.Elapsed)
}

// failUnfinished counts each package as failed that was still running when the events ended.
func (r *results) failUnfinished() {
	for _, pkg := range slices.Sorted(maps.Keys(r.running)) {
		r.fail(pkg, "    go test exited before this package had finished\n")
	}
}

func (r *results) fail(name, text string) {
	r.failures = append(r.failures, outcome{name, text})
	fmt.Fprintln(r.out, "FAIL", name)
	fmt.Fprintf(r.log, "FAIL %s\n%s", name, text)
	_ = r.log.Flush() // The user may interrupt the run now. The writer keeps an error for the last Flush.
}
