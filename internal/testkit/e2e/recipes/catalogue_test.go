package recipes

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// recipe says where to find shell code that writes after a read. It has a page, a help or a script.
type recipe struct {
	name   string
	page   string
	help   string // the command whose help text has the recipe
	script string // a path below examples

	first, last string // parts of the first and the last line in the page or the help text
	setup       string // commands that run before the recipe, without faults

	isChain      bool   // whether each write also depends on the success of the earlier writes
	confirmation string // what the recipe prints only after a success
}

const (
	curlPage         = "docs/start/curl.md"
	linearizablePage = "docs/develop/linearizable.md"
	dataTypesPage    = "docs/develop/data-types.md"
	longLivedPage    = "docs/develop/data-types.md"

	putOne = "curl -fsS -X PUT --json 1 "
)

var (
	sale    = recipe{name: "stock", page: linearizablePage, first: "ITEM=", last: "-X PUT", setup: putOne + `"$STOCK"`}
	queue   = recipe{name: "queue", page: "docs/develop/data-modelling.md", first: "next_keys()", last: "work\n", setup: `curl -fsS -X PUT "$JOBS/{a,b}" -d job`}
	signUp  = recipe{name: "unique name", page: curlPage, first: "NAME=", last: "If-Match"}
	mapMove = recipe{
		name: "move a map", page: longLivedPage, first: "views?pr=all", last: "DELETE", isChain: true, confirmation: "moved",
		setup: `curl -fsS $MAPS/datatypes/views --json '{"update":{"home_counter":1}}'`,
	}
)

var catalogue = []recipe{
	sale,
	queue,
	signUp,
	mapMove,
	{name: "replace", page: curlPage, first: "CONTEXT=", last: "-X PUT", setup: putOne + "$USERS/keys/ada"},
	{name: "repeated writes", page: curlPage, first: "JOB=", last: "done\n", isChain: true},
	{name: "context in a header", page: curlPage, first: "%header", last: "-X PUT", setup: putOne + "$JOB"},
	{name: "concurrent writes", page: curlPage, first: "# Two writes", last: `"done"`, setup: putOne + "$JOB"},
	{name: "everyday set", page: curlPage, first: "CART=", last: "returnbody"},
	{name: "tutorial", page: "docs/start/tutorial.md", first: "CONTEXT=", last: "-X PUT", setup: putOne + "$N1"},
	{name: "console tour", page: "docs/start/console-tour.md", first: "CONTEXT=", last: "eggs"},
	{name: "vector clocks", page: "docs/concepts/vector-clocks.md", first: "put()", last: "merged"},
	{name: "session token", page: "docs/concepts/consistency.md", first: "TOKEN=", last: "r=1"},
	{name: "resolve", page: "docs/reference/bucket-properties.md", first: "CONTEXT=", last: "bread"},
	{name: "set", page: dataTypesPage, first: "CART=", last: "returnbody"},
	{name: "sketch", page: dataTypesPage, first: "HLL=", last: "returnbody"},
	{name: "retry loop", page: "docs/develop/retries.md", first: "ID=", last: "add_five\n"},
	{name: "cart as a set", page: "examples/cart/README.md", first: "CARTS=", last: "returnbody"},
	{name: "help of get", help: "get", first: "get fruit apple --context-only", last: "put fruit", setup: "cartwheel put fruit apple 1"},
	{name: "help of delete", help: "delete", first: "get fruit pear", last: "delete fruit", setup: "cartwheel put fruit pear 1"},
	{name: "set.sh", script: "cart/set.sh", isChain: true},
	{name: "siblings.sh", script: "cart/siblings.sh", isChain: true},
	{name: "sessions.sh", script: "sessions/sessions.sh", isChain: true},
	{name: "tour.sh", script: "packages/tour.sh", isChain: true, setup: "echo 'Package: bash' | cartwheel put packages bash"},
}

var (
	shellBlock         = regexp.MustCompile("(?s)```(console|sh session|sh|bash)\n(.*?)```")
	promptedCommand    = regexp.MustCompile(`(?m)^\$ ((?:.*\\\n)*.*\n)`)
	constantAssignment = regexp.MustCompile(`^\w+=[^( ]*\n`)
)

// commandLines returns the lines of shell code in a Markdown text, without prompts and output.
func commandLines(markdown string) (lines []string) {
	for _, block := range shellBlock.FindAllStringSubmatch(markdown, -1) {
		language, code := block[1], block[2]
		if language != "console" {
			lines = slices.AppendSeq(lines, strings.Lines(code))
			continue
		}
		for _, command := range promptedCommand.FindAllStringSubmatch(code, -1) {
			lines = slices.AppendSeq(lines, strings.Lines(command[1]))
		}
	}
	return lines
}

// locate returns the range of the recipe in the lines of its page or help text.
func (r recipe) locate(t *testing.T, lines []string) (start, end int) {
	t.Helper()
	find := func(from int, text string) int {
		offset := slices.IndexFunc(lines[from:], func(line string) bool { return strings.Contains(line, text) })
		if offset < 0 {
			t.Fatalf("the recipe %q has no line with %q", r.name, text)
		}
		return from + offset
	}

	start = find(0, r.first)
	return start, find(start, r.last) + 1
}

// load returns the recipe's code, and the earlier assignments of its page, which define the URLs.
func (r recipe) load(t *testing.T) (constants, code string) {
	t.Helper()
	var lines []string
	switch {
	case r.script != "":
		return "", `"$EXAMPLES"/` + r.script
	case r.help != "":
		help, _ := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: []string{r.help, "--help"}})
		lines = slices.Collect(strings.Lines(help.Stdout.String()))
	default:
		lines = commandLines(lab.ReadFile(t, r.page))
	}

	start, end := r.locate(t, lines)
	for _, line := range lines[:start] {
		constants += constantAssignment.FindString(line)
	}
	return constants, strings.Join(lines[start:end], "")
}
