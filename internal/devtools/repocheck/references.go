package repocheck

import (
	"bytes"
	"fmt"
	"go/ast"
	"path"
	"regexp"
)

// testNamePattern matches the name of a test or fuzz target.
var testNamePattern = regexp.MustCompile(`\b(Test|Fuzz)[A-Z]\w*`)

// CheckTestNames returns a message for each missing test that a Markdown file or a script in .ci names. The manual cites tests as
// evidence for its guarantees, and a script that selects a missing test would pass without running it. The placeholder TestName
// is allowed.
func CheckTestNames(t *Tree) []string {
	tests := map[string]bool{"TestName": true}
	for _, f := range t.Files {
		for _, d := range f.AST.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok && f.Test && fn.Recv == nil {
				tests[fn.Name.Name] = true
			}
		}
	}
	var problems []string
	for _, text := range t.Texts {
		if path.Ext(text.Path) != ".md" && path.Dir(text.Path) != ".ci" {
			continue
		}
		n := 0
		for line := range bytes.Lines(text.Data) {
			n++
			for _, name := range testNamePattern.FindAll(line, -1) {
				if !tests[string(name)] {
					problems = append(problems, fmt.Sprintf("%s:%d: there is no test %s", text.Path, n, name))
				}
			}
		}
	}
	return problems
}

// goFilePattern matches the name of a Go file in a comment, with or without its directory.
var goFilePattern = regexp.MustCompile(`(?:^|[\s(])((?:[\w-]+/)*\w+\.go)\b`)

// CheckFileNames returns a message for each missing Go file that a comment names. A name may be relative to the comment's
// directory or to the module's root.
func CheckFileNames(t *Tree) []string {
	var problems []string
	for _, f := range t.Files {
		for _, group := range f.AST.Comments {
			for _, c := range group.List {
				for _, m := range goFilePattern.FindAllStringSubmatch(c.Text, -1) {
					if !t.Paths[path.Join(path.Dir(f.Path), m[1])] && !t.Paths[m[1]] {
						problems = append(problems, fmt.Sprintf("%s: there is no file %s", f.position(c.Pos()), m[1]))
					}
				}
			}
		}
	}
	return problems
}
