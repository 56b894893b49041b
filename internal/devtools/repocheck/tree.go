package repocheck

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// Tree holds the source of a module for all platforms. It must not be changed after [Load] returns.
type Tree struct {
	Module string          // module path from go.mod
	Files  []*File         // the Go files, sorted by path
	Texts  []Text          // sorted by path; Go files included
	Paths  map[string]bool // the paths of all files and directories
}

// File is one parsed Go file.
type File struct {
	Path string // relative to the module, slash-separated
	Test bool   // named *_test.go
	AST  *ast.File
	fset *token.FileSet
}

// Text is the content of a source file, document or script.
type Text struct {
	Path string
	Data []byte
}

// Load reads the module at the root of fsys, which must hold go.mod. It skips nested modules, the build output in bin and
// dist, and the directories that the go command ignores, except for .ci. It returns an error if a Go file does not parse.
func Load(fsys fs.FS) (*Tree, error) {
	mod, err := fs.ReadFile(fsys, "go.mod")
	if err != nil {
		return nil, fmt.Errorf("read the module file: %w", err)
	}
	t := &Tree{Module: modulePath(mod), Paths: map[string]bool{}}
	if t.Module == "" {
		return nil, fmt.Errorf("go.mod has no module line")
	}
	fset := token.NewFileSet()
	err = fs.WalkDir(fsys, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if isIgnoredDir(fsys, name) {
				return fs.SkipDir
			}
			t.Paths[name] = true
			return nil
		}
		t.Paths[name] = true
		if !d.Type().IsRegular() || !isText(name) {
			return nil
		}
		data, err := fs.ReadFile(fsys, name)
		if err != nil {
			return fmt.Errorf("read %s: %w", name, err)
		}
		t.Texts = append(t.Texts, Text{Path: name, Data: data})
		if path.Ext(name) != ".go" {
			return nil
		}
		parsed, err := parser.ParseFile(fset, name, data, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return fmt.Errorf("parse %s: %w", name, err)
		}
		t.Files = append(t.Files, &File{Path: name, Test: strings.HasSuffix(name, "_test.go"), AST: parsed, fset: fset})
		return nil
	})
	if err != nil {
		return nil, err
	}
	return t, nil
}

// isIgnoredDir reports whether a directory is outside the module's source.
func isIgnoredDir(fsys fs.FS, dir string) bool {
	if dir == "." || dir == ".ci" {
		return false
	}
	base := path.Base(dir)
	if base == "testdata" || dir == "bin" || dir == "dist" || base[0] == '.' || base[0] == '_' {
		return true
	}
	_, err := fs.Stat(fsys, path.Join(dir, "go.mod"))
	return err == nil
}

// isText reports whether a file is source code, a document or a script, whose references are checked.
func isText(name string) bool {
	switch path.Ext(name) {
	case ".go", ".md", ".sh", ".py", ".awk", ".mk":
		return true
	}
	return path.Base(name) == "Makefile" || path.Dir(name) == ".ci"
}

// modulePath returns the module path in a go.mod file, or "" if the file has none.
func modulePath(mod []byte) string {
	for line := range strings.Lines(string(mod)) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), "module "); ok {
			return strings.Trim(strings.TrimSpace(rest), `"`)
		}
	}
	return ""
}

// position formats pos as path:line.
func (f *File) position(pos token.Pos) string {
	return f.Path + ":" + strconv.Itoa(f.fset.Position(pos).Line)
}

func (f *File) importPaths() []string {
	var paths []string
	for _, spec := range f.AST.Imports {
		if p, err := strconv.Unquote(spec.Path.Value); err == nil {
			paths = append(paths, p)
		}
	}
	return paths
}
