package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// ReadFile returns the content of a file, whose name is relative to the root of the repository.
func (l *Lab) ReadFile(tb testing.TB, name string) string {
	tb.Helper()
	text, err := os.ReadFile(filepath.Join(l.Root, name))
	if err != nil {
		tb.Fatal(err)
	}
	return string(text)
}

// ReadSection returns the text of a page of the manual, from the given heading up to the next
// heading of level 2 or deeper. The text before the heading is replaced by empty lines, so that
// line numbers in test failures match the page.
func (l *Lab) ReadSection(tb testing.TB, page, heading string) string {
	tb.Helper()
	text := l.ReadFile(tb, page)
	at := regexp.MustCompile(`(?m)^#+ ` + regexp.QuoteMeta(heading) + `$`).FindStringIndex(text)
	if at == nil {
		tb.Fatalf("%s has no heading %q", page, heading)
	}
	section, _, _ := strings.Cut(text[at[1]:], "\n##")
	return strings.Repeat("\n", strings.Count(text[:at[1]], "\n")) + section
}

// WriteFile writes a file that only its owner can read.
func WriteFile(tb testing.TB, path, content string) {
	tb.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		tb.Fatal(err)
	}
}

// ReadDir returns the sorted names in a directory.
func ReadDir(tb testing.TB, dir string) (names []string) {
	tb.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		tb.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// CopyPrograms copies a file or a tree that contains executables. It uses cp, because a child that is forked while the test
// has a file open for writing inherits the descriptor, and running the file then fails with "text file busy".
func CopyPrograms(tb testing.TB, from, to string) {
	tb.Helper()
	if out, err := exec.CommandContext(tb.Context(), "cp", "-RL", from, to).CombinedOutput(); err != nil {
		tb.Fatalf("copy %s: %v: %s", from, err, out)
	}
}

// Submatches returns the first capturing group of each match of the pattern in the text.
func Submatches(pattern *regexp.Regexp, text string) (found []string) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		found = append(found, match[1])
	}
	return found
}
