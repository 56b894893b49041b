// Package apicompat checks with apidiff that Go programs written against an earlier release still compile.
//
// The API of a release is stored as a zip file of its source, and is type-checked on every run. That needs no git history,
// and it survives upgrades of Go, which the binary export data that the apidiff command writes does not.
//
// This package is a module of its own, so that programs that import Cartwheel do not depend on apidiff.
package apicompat

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"strings"

	"golang.org/x/exp/apidiff"
)

const modulePrefix = "cartwheel/"

// Checker compares versions of the module's packages. It is not safe for concurrent use.
type Checker struct {
	root    string
	files   *token.FileSet
	exports map[string]string // the export data file of each external package; "" if the module does not provide it
	gc      types.Importer
}

// NewChecker returns a checker that takes the standard library and other libraries from the module in the directory root.
func NewChecker(root string) *Checker {
	c := &Checker{root: root, files: token.NewFileSet(), exports: map[string]string{}}
	c.gc = importer.ForCompiler(c.files, "gc", func(name string) (io.ReadCloser, error) { return os.Open(c.exports[name]) })
	return c
}

// Incompatible returns the changes to the package in dir that can break its importers. Both file systems have the module's
// root as their root. Compatible changes, such as additions, are not returned.
func (c *Checker) Incompatible(released, current fs.FS, dir string) ([]string, error) {
	before, err := c.newTree(released).Import(modulePrefix + dir)
	if err != nil {
		return nil, fmt.Errorf("load the released API: %w", err)
	}
	after, err := c.newTree(current).Import(modulePrefix + dir)
	if err != nil {
		return nil, fmt.Errorf("load the current API: %w", err)
	}
	var changes []string
	for _, change := range apidiff.Changes(before, after).Changes {
		if !change.Compatible {
			changes = append(changes, change.Message)
		}
	}
	return changes, nil
}

// importExternal imports a package from outside the module. A library that the module no longer requires is replaced by an
// empty package. That is enough if only function bodies used the library, and causes a type error otherwise.
func (c *Checker) importExternal(name string) (*types.Package, error) {
	if _, known := c.exports[name]; !known {
		var stderr bytes.Buffer
		list := exec.Command("go", "list", "-e", "-trimpath", "-gcflags=all=-dwarf=false", "-export", "-f", "{{.Export}}", name)
		list.Dir, list.Stderr, list.Env = c.root, &stderr, append(os.Environ(), "CGO_ENABLED=0")
		out, err := list.Output()
		if err != nil {
			return nil, fmt.Errorf("go list %s: %w: %s", name, err, &stderr)
		}
		c.exports[name] = strings.TrimSpace(string(out))
	}
	if c.exports[name] == "" {
		empty := types.NewPackage(name, path.Base(name))
		empty.MarkComplete()
		return empty, nil
	}
	return c.gc.Import(name)
}

// tree imports the packages of one version of the module from their source.
type tree struct {
	checker  *Checker
	source   fs.FS
	packages map[string]*types.Package
}

// newTree returns an importer for the version of the module whose files are in source.
func (c *Checker) newTree(source fs.FS) *tree {
	return &tree{checker: c, source: source, packages: map[string]*types.Package{}}
}

// Import implements types.Importer. It type-checks a package of the module from t.source, without
// function bodies, and caches the result. It passes other packages to importExternal.
func (t *tree) Import(name string) (*types.Package, error) {
	dir, inModule := strings.CutPrefix(name, modulePrefix)
	if !inModule {
		return t.checker.importExternal(name)
	}
	if pkg := t.packages[name]; pkg != nil {
		return pkg, nil
	}
	files, err := t.parsePackage(dir)
	if err != nil {
		return nil, err
	}
	config := types.Config{Importer: t, IgnoreFuncBodies: true}
	pkg, err := config.Check(name, t.checker.files, files, nil)
	if err != nil {
		return nil, err
	}
	t.packages[name] = pkg
	return pkg, nil
}

// parsePackage parses the files in dir that a build for this platform would use, without the tests.
func (t *tree) parsePackage(dir string) ([]*ast.File, error) {
	entries, err := fs.ReadDir(t.source, dir)
	if err != nil {
		return nil, err
	}
	platform := build.Default
	platform.OpenFile = func(name string) (io.ReadCloser, error) { return t.source.Open(name) }
	var files []*ast.File
	for _, entry := range entries {
		if path.Ext(entry.Name()) != ".go" || strings.HasSuffix(entry.Name(), "_test.go") {
			continue
		}
		match, err := platform.MatchFile(dir, entry.Name())
		if err != nil {
			return nil, err
		}
		if !match {
			continue
		}
		name := path.Join(dir, entry.Name())
		text, err := fs.ReadFile(t.source, name)
		if err != nil {
			return nil, err
		}
		file, err := parser.ParseFile(t.checker.files, name, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	if len(files) == 0 {
		return nil, fmt.Errorf("%s has no Go files", dir)
	}
	return files, nil
}
