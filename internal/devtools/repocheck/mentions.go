package repocheck

import (
	"bytes"
	"fmt"
	"go/ast"
	"path"
	"regexp"
)

// mention matches the name of a test or fuzz target in prose. TestName stands for any.
var mention = regexp.MustCompile(`\b(Test|Fuzz)[A-Z]\w*`)

// CheckMentions returns one line for each test that a document names and that does not exist: a
// promise whose proof was renamed or deleted.
func CheckMentions(t *Tree) []string {
	tests := map[string]bool{"TestName": true}
	for _, p := range t.Packages {
		for _, f := range p.Files {
			for _, d := range f.AST.Decls {
				if fn, ok := d.(*ast.FuncDecl); ok && f.Test && fn.Recv == nil {
					tests[fn.Name.Name] = true
				}
			}
		}
	}
	var problems []string
	for _, text := range t.Texts {
		if path.Ext(text.Path) != ".md" {
			continue
		}
		n := 0
		for line := range bytes.Lines(text.Data) {
			n++
			for _, name := range mention.FindAll(line, -1) {
				if !tests[string(name)] {
					problems = append(problems, fmt.Sprintf("%s:%d: there is no test %s", text.Path, n, name))
				}
			}
		}
	}
	return problems
}

// goFile matches the name of a Go file in a comment, with or without its directory.
var goFile = regexp.MustCompile(`(?:^|[\s(])((?:[\w-]+/)*\w+\.go)\b`)

// CheckFileNames returns one line for each Go file that a comment names and that does not exist, neither beside the comment
// nor from the root of the module. Newcomers begin with such lists of files, and no compiler reads them.
func CheckFileNames(t *Tree) []string {
	var problems []string
	for _, p := range t.Packages {
		for _, f := range p.Files {
			for _, group := range f.AST.Comments {
				for _, c := range group.List {
					for _, m := range goFile.FindAllStringSubmatch(c.Text, -1) {
						if !t.Paths[path.Join(p.Dir, m[1])] && !t.Paths[m[1]] {
							problems = append(problems, fmt.Sprintf("%s: there is no file %s", f.at(c.Pos()), m[1]))
						}
					}
				}
			}
		}
	}
	return problems
}
