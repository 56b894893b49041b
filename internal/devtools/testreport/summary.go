package main

import (
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// These limits apply to the summary. The log has everything.
const (
	maxFailures     = 10
	maxMessages     = 40 // for each failure
	maxMessageLines = 6
	maxCrashLines   = 20
	maxLineLength   = 400
)

var (
	// messageStart matches the file name and line number that package testing puts before a message.
	messageStart = regexp.MustCompile(`(?m)^    \S+\.go:\d+: `)
	crashStart   = regexp.MustCompile(`(?m)^(panic: |fatal error: |SIG[A-Z]+: |WARNING: DATA RACE)`)
)

func (r *results) printProgress(elapsed time.Duration) {
	activity := "compiling"
	if names := slices.Sorted(maps.Keys(r.running)); len(names) > 0 {
		for i := range names {
			names[i] = path.Base(names[i])
		}
		activity = "testing " + strings.Join(names, ", ")
	}
	fmt.Fprintf(r.out, "%6s  %d packages finished; %s\n", elapsed.Round(time.Second), r.packages, activity)
}

func (r *results) printSummary() {
	for _, f := range r.failures[:min(len(r.failures), maxFailures)] {
		fmt.Fprintf(r.out, "\n--- FAIL: %s\n%s", f.name, excerpt(f.text))
	}
	if len(r.failures) > 0 {
		fmt.Fprintln(r.out)
	}
	for _, line := range summarizeSkips(r.skips) {
		fmt.Fprintln(r.out, line)
	}
	fmt.Fprintf(r.out, "The details are in %s.\n%d passed, %d failed, %d skipped\n", r.logPath, r.passed, len(r.failures), len(r.skips))
}

// excerpt returns the start of a crash, or of a test's first and last messages. The events do not say which messages are errors.
func excerpt(output string) string {
	if at := crashStart.FindStringIndex(output); at != nil {
		return excerpt(output[:at[0]]) + firstLines(output[at[0]:], maxCrashLines)
	}
	messages := splitMessages(output)
	if len(messages) > maxMessages {
		messages = slices.Replace(messages, maxMessages/2, len(messages)-maxMessages/2, "    ...\n")
	}
	for i := range messages {
		messages[i] = firstLines(messages[i], maxMessageLines)
	}
	return strings.Join(messages, "")
}

// splitMessages returns at least one message, which is empty if the output is empty.
func splitMessages(output string) (messages []string) {
	from := 0
	for _, at := range messageStart.FindAllStringIndex(output, -1) {
		if at[0] > from {
			messages, from = append(messages, output[from:at[0]]), at[0]
		}
	}
	return append(messages, output[from:])
}

func firstLines(text string, limit int) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if limit--; limit < 0 {
			return b.String() + "        ...\n"
		}
		fmt.Fprintf(&b, "%.*s\n", maxLineLength, strings.TrimSuffix(line, "\n"))
	}
	return b.String()
}
