package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Session is a sequence of shell commands from a Markdown document, together with the output that
// the document shows for them. [ParseSession] and [ParseConsole] read the two supported formats.
type Session []Step

// Step is one or more commands of a session, with their expected output.
type Step struct {
	Line      int      // the line number of the first command in the document, starting at 1
	Commands  string   // shell code that consists of complete lines
	WantTexts []string // texts that must each occur somewhere in the output
	// WantLines must occur in the output in this order, but other lines may come between them.
	// "..." matches any text.
	WantLines []string
}

// SessionFence opens a code block that [ParseSession] reads.
const SessionFence = "```sh session"

const expectationPrefix = "# =>"

// ParseSession reads all code blocks that are marked "sh session", in order. A line that starts
// with "# =>" gives a text that the output of the preceding commands must contain. It is an error
// if the document has no such block, or if an expectation is empty or has no command.
func ParseSession(markdown string) (Session, error) {
	var s Session
	inside, number := false, 0
	for line := range strings.Lines(markdown) {
		number++
		line = strings.TrimRight(line, "\r\n")
		text := strings.TrimSpace(line)
		switch {
		case !inside:
			if inside = text == SessionFence; inside {
				s = append(s, Step{})
			}
		case text == "```":
			inside = false
		case strings.HasPrefix(text, expectationPrefix):
			last := &s[len(s)-1]
			want := strings.TrimSpace(strings.TrimPrefix(text, expectationPrefix))
			if want == "" || last.Commands == "" {
				return nil, fmt.Errorf("line %d: an expectation needs a command before it, and a text", number)
			}
			last.WantTexts = append(last.WantTexts, want)
		case text != "":
			last := &s[len(s)-1]
			if len(last.WantTexts) > 0 {
				s = append(s, Step{})
				last = &s[len(s)-1]
			}
			if last.Commands == "" {
				last.Line = number
			}
			last.Commands += line + "\n"
		}
	}
	if inside {
		return nil, fmt.Errorf("the last %q block is not closed", SessionFence)
	}
	if len(s) == 0 {
		return nil, fmt.Errorf("no block is marked %q", SessionFence)
	}
	return s, nil
}

const (
	consoleFence = "```console"
	prompt       = "$ "
)

// ParseConsole reads all code blocks that are marked "console", in order. A line that starts with
// "$ " is a command, and the lines up to the next command are its expected output. It is an error
// if the document has no command, or has output before its first command.
func ParseConsole(markdown string) (Session, error) {
	var s Session
	inside, number := false, 0
	for line := range strings.Lines(markdown) {
		number++
		line = strings.TrimRight(line, " \r\n")
		switch {
		case !inside:
			inside = line == consoleFence
		case line == "```":
			inside = false
		case strings.HasPrefix(line, prompt):
			s = append(s, Step{Line: number, Commands: strings.TrimPrefix(line, prompt) + "\n"})
		case len(s) == 0:
			return nil, fmt.Errorf("line %d: output without a command", number)
		case strings.HasSuffix(s[len(s)-1].Commands, "\\\n") && s[len(s)-1].WantLines == nil:
			s[len(s)-1].Commands += line + "\n"
		case line != "":
			s[len(s)-1].WantLines = append(s[len(s)-1].WantLines, line)
		}
	}
	if inside {
		return nil, fmt.Errorf("the last %q block is not closed", consoleFence)
	}
	if len(s) == 0 {
		return nil, fmt.Errorf("no block is marked %q", consoleFence)
	}
	return s, nil
}

// devPortPattern matches a colon followed by one of the default ports of "cartwheel dev", which the
// documents use.
var devPortPattern = regexp.MustCompile(`:8(09|1[0-4])[89]\b`)

// WithBasePort returns a copy of the session in which the default ports of "cartwheel dev" are
// shifted, so that 8098 becomes port.
func (s Session) WithBasePort(port int) Session {
	const documented = 8098
	move := func(text string) string {
		return devPortPattern.ReplaceAllStringFunc(text, func(found string) string {
			var p int
			if _, err := fmt.Sscanf(found, ":%d", &p); err != nil {
				return found // This is unreachable, because the pattern matches only digits.
			}
			return fmt.Sprintf(":%d", p-documented+port)
		})
	}
	moved := make(Session, len(s))
	for i, step := range s {
		step.Commands = move(step.Commands)
		step.WantLines = slices.Clone(step.WantLines)
		for j, line := range step.WantLines {
			step.WantLines[j] = move(line)
		}
		moved[i] = step
	}
	return moved
}

// stepMarker is printed after each step, followed by the step's index, so that Check can split the
// output. No command in a document prints this text.
const stepMarker = "=== e2e: this was step "

// Script returns a script for "bash -e" that runs the prelude and then the session. Pass the
// script's output to Check.
func (s Session) Script(prelude string) string {
	var b strings.Builder
	b.WriteString("exec 2>&1\n" + prelude)
	for i, step := range s {
		fmt.Fprintf(&b, "%sprintf '\\n%s%d\\n'\n", step.Commands, stepMarker, i)
	}
	return b.String()
}

// Check compares the output of the session's script with the expected output, and returns one
// message for each difference. It stops at the first step that did not complete.
func (s Session) Check(output string) (problems []string) {
	for i, step := range s {
		printed, rest, completed := strings.Cut(output, fmt.Sprintf("\n%s%d\n", stepMarker, i))
		if !completed {
			return append(problems, fmt.Sprintf("line %d: the command failed:\n%s%s", step.Line, step.Commands, printed))
		}
		for _, want := range step.WantTexts {
			if !strings.Contains(printed, want) {
				problems = append(problems, fmt.Sprintf("line %d: the output has no %q:\n%s%s", step.Line, want, step.Commands, printed))
			}
		}
		if line, ok := FirstMissingLine(printed, step.WantLines); ok {
			problems = append(problems, fmt.Sprintf("line %d: the output has no line %q (or not in this order):\n%s%s",
				step.Line, line, step.Commands, printed))
		}
		output = rest
	}
	return problems
}

// FirstMissingLine checks that the text contains the lines in the given order, where "..." in a
// line matches any text. It returns the first missing line and true, or false if all lines were
// found.
func FirstMissingLine(text string, lines []string) (string, bool) {
	printed := strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n")
	for _, line := range lines {
		parts := strings.Split(line, "...")
		for i, part := range parts {
			parts[i] = regexp.QuoteMeta(part)
		}
		shown := regexp.MustCompile("^" + strings.Join(parts, ".*") + "$")
		at := slices.IndexFunc(printed, shown.MatchString)
		if at < 0 {
			return line, true
		}
		printed = printed[at+1:]
	}
	return "", false
}
