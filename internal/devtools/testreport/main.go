// Command testreport summarizes the output of "go test -json". When a package finishes, it prints
// the skipped tests with their reasons, the attributes that tests have set with T.Attr, and go
// test's result line. For a failed package, it also prints the output of the failed tests.
//
// The exit status is 1 if a package failed, if no package was tested, or if a package in -want was
// not tested. The last check detects a call of go test that could not start, because such a call
// prints no events.
//
// Go 1.26's race detector crashes in about 1% of the processes that run several synctest bubbles,
// with a SIGSEGV below internal/synctest.Run or with a failed internal check. The same tests never
// crash without the detector. With -crashed FILE, such a crash does not count as a failure unless a
// test had already failed. The package's name is written to FILE instead, so that the caller can
// test the package again.
//
//	go test -json ./... | go run ./internal/devtools/testreport -crashed FILE
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
)

func main() {
	file := flag.String("crashed", "", "file for the names of packages that are to be tested again, one per line")
	want := flag.String("want", "", "packages that must be tested, as often as they are named; separated by commas")
	flag.Parse()
	ok, crashed, err := summarize(os.Stdin, os.Stdout, *file != "", strings.FieldsFunc(*want, func(r rune) bool { return r == ',' }))
	if err == nil && *file != "" {
		err = os.WriteFile(*file, []byte(strings.Join(crashed, "\n")), 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
	}
	if err != nil || !ok {
		os.Exit(1)
	}
}

// event is one line of "go test -json"; see "go doc test2json".
type event struct {
	Action  string
	Package string
	Test    string
	Output  string
	Key     string // the key of an attribute
	Value   string
}

// packageRun collects the events of one package until the package finishes.
type packageRun struct {
	name     string
	lines    []event           // output, in order
	results  map[string]string // "pass", "fail" or "skip", by test name
	finished []string          // test names, in the order in which the tests finished
	attrs    []event
}

// summarize reads the events of "go test -json" from in until EOF, and writes the summary to out.
// ok is false if a package failed. If allowDetectorCrash is set, the packages in which the race
// detector crashed are returned in crashed, and do not count as failed. It returns an error if no
// package was tested, or if a package was tested less often than want lists it.
func summarize(in io.Reader, out io.Writer, allowDetectorCrash bool, want []string) (ok bool, crashed []string, err error) {
	runs := map[string]*packageRun{}
	tested, failed := map[string]int{}, false
	w := bufio.NewWriter(out)
	r := bufio.NewReader(in)
	for {
		line, readErr := r.ReadString('\n')
		if line != "" {
			finished, lineFailed := processLine(w, runs, line)
			if finished != nil {
				tested[finished.name]++
			}
			if lineFailed && allowDetectorCrash && finished != nil && finished.detectorCrashed() {
				crashed, lineFailed = append(crashed, finished.name), false
				fmt.Fprintf(w, "%s: the race detector itself crashed; no test has failed, so the package is tested again\n", finished.name)
			}
			failed = failed || lineFailed
			if err := w.Flush(); err != nil {
				return false, nil, fmt.Errorf("write the report: %w", err)
			}
		}
		if errors.Is(readErr, io.EOF) {
			break
		}
		if readErr != nil {
			return false, nil, fmt.Errorf("read test events: %w", readErr)
		}
	}
	if len(tested) == 0 {
		return false, nil, errors.New("no package was tested")
	}
	if want = slices.DeleteFunc(want, func(name string) bool { tested[name]--; return tested[name] >= 0 }); len(want) > 0 {
		return false, crashed, fmt.Errorf("not tested: %s", strings.Join(want, ", "))
	}
	return !failed, crashed, nil
}

// processLine records one line of events in runs. If the line finishes a package, processLine
// prints the package's summary, and returns the package and whether it failed.
func processLine(w io.Writer, runs map[string]*packageRun, line string) (finished *packageRun, failed bool) {
	var e event
	if err := json.Unmarshal([]byte(line), &e); err != nil {
		// The line is not an event, so another program has written it to the same pipe.
		fmt.Fprint(w, line)
		return nil, false
	}
	// Build events have no package. A failed build is reported again as the failure of its package.
	if e.Package == "" {
		fmt.Fprint(w, e.Output)
		return nil, false
	}
	r := runs[e.Package]
	if r == nil {
		r = &packageRun{name: e.Package, results: map[string]string{}}
		runs[e.Package] = r
	}
	switch e.Action {
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.lines = append(r.lines, e)
		}
	case "attr":
		r.attrs = append(r.attrs, e)
	case "pass", "fail", "skip":
		if e.Test != "" {
			r.results[e.Test] = e.Action
			r.finished = append(r.finished, e.Test)
			break
		}
		r.printSummary(w, e.Action == "fail")
		delete(runs, e.Package)
		return r, e.Action == "fail"
	}
	return nil, false
}

// detectorCrashed reports whether the package's process died in the race detector's runtime and
// no test had failed before.
func (r *packageRun) detectorCrashed() bool {
	for _, result := range r.results {
		if result == "fail" {
			return false
		}
	}
	signal, bubble := false, false
	for _, e := range r.lines {
		if strings.HasPrefix(e.Output, "ThreadSanitizer: CHECK failed") {
			return true
		}
		signal = signal || strings.HasPrefix(e.Output, "SIGSEGV: segmentation violation")
		bubble = bubble || strings.HasPrefix(e.Output, "internal/synctest.Run(")
	}
	return signal && bubble
}

// printSummary prints a finished package's skipped tests, attributes and result. If the package
// failed, it also prints the output of the tests that did not pass.
func (r *packageRun) printSummary(w io.Writer, failed bool) {
	for _, test := range r.finished {
		if r.results[test] == "skip" {
			fmt.Fprintf(w, "skipped %s: %s\n", test, r.skipReason(test))
		}
	}
	for _, a := range r.attrs {
		fmt.Fprintf(w, "%s: %s %s\n", a.Test, a.Key, a.Value)
	}
	for _, e := range r.lines {
		switch {
		case failed && (e.Test == "" || r.results[e.Test] != "pass" && r.results[e.Test] != "skip"):
			// A test without a result was running when the process died.
			fmt.Fprint(w, e.Output)
		case e.Test == "" && isPackageLine(e.Output):
			fmt.Fprint(w, e.Output)
		}
	}
}

// logPrefix matches the file name and line number that package testing puts before a logged
// message.
var logPrefix = regexp.MustCompile(`^\s*\S+\.go:\d+: `)

// skipReason joins the messages that a skipped test logged. It leaves out the line in which a
// benchmark prints its own name.
func (r *packageRun) skipReason(test string) string {
	var messages []string
	for _, e := range r.lines {
		text := strings.TrimSpace(logPrefix.ReplaceAllString(e.Output, ""))
		if e.Test != test || text == "" || text == test || strings.HasPrefix(text, "--- ") {
			continue
		}
		messages = append(messages, text)
	}
	if len(messages) == 0 {
		return "no reason given"
	}
	return strings.Join(messages, " ")
}

// isPackageLine reports whether s is the line in which "go test" says that a package has passed or
// has no test files.
func isPackageLine(s string) bool {
	return strings.HasPrefix(s, "ok  \t") || strings.HasPrefix(s, "?   \t")
}
