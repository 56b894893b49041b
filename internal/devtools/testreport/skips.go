package main

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// skipKinds groups the skipped tests by their reasons. The first matching kind applies, and its summary lists the
// different texts that the group of its pattern has matched.
var skipKinds = []struct {
	pattern *regexp.Regexp
	summary string
}{
	{regexp.MustCompile(`(make (?:check|test-[a-z]+))`), "that other targets run: %s."},
	{regexp.MustCompile(`needs the program (\S+)`), `for lack of these programs: %s. "sudo make deps" installs them on Debian.`},
	{regexp.MustCompile(`(?:^| )(root)\b`), "that need %s, to mount file systems or create namespaces."},
	{regexp.MustCompile(`(-short)`), "that %s leaves out."},
}

// skipReason returns the last message of a skipped test, in one line.
func skipReason(output string) string {
	messages := splitMessages(output)
	words := strings.Fields(messageStart.ReplaceAllString(messages[len(messages)-1], ""))
	return cmp.Or(strings.Join(words, " "), "no reason given")
}

// summarizeSkips returns one line for each kind of skip.
func summarizeSkips(skips []outcome) (lines []string) {
	rest := slices.Clone(skips)
	for _, kind := range skipKinds {
		var subjects []string
		rest = slices.DeleteFunc(rest, func(s outcome) bool {
			match := kind.pattern.FindStringSubmatch(s.text)
			if match != nil {
				subjects = append(subjects, match[1])
			}
			return match != nil
		})
		if slices.Sort(subjects); len(subjects) > 0 {
			lines = append(lines, fmt.Sprintf("Skipped %d "+kind.summary, len(subjects), strings.Join(slices.Compact(subjects), ", ")))
		}
	}
	if len(rest) > 0 {
		lines = append(lines, fmt.Sprintf("Skipped %d for other reasons, such as %s: %s", len(rest), rest[0].name, rest[0].text))
	}
	return lines
}

// readExpectedSkips combines the lines of a file, except for empty lines and comments, into one pattern.
// It returns nil if path is empty.
func readExpectedSkips(path string) (*regexp.Regexp, error) {
	if path == "" {
		return nil, nil
	}
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	patterns := []string{"^$"} // An empty file expects no skip.
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			patterns = append(patterns, line)
		}
	}
	return regexp.Compile(strings.Join(patterns, "|"))
}
