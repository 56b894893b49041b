package repocheck

import (
	"fmt"
	"go/ast"
	"path"
	"slices"
	"strings"
)

// expiryPackages decide about expiry or assign timestamps, so they must take the time from cluster.Clock.
var expiryPackages = []string{"quorum/...", "storage/...", "vclock", "internal/data/...", "internal/repair/reap", "httpapi/...", "node"}

// durationMethods are the methods of time.Time that use only the monotonic clock if both times have a reading of it.
var durationMethods = []string{"Add", "Sub", "Before", "After", "Compare", "IsZero"}

// wallTimeDefaults are the files in which time.Now is the default of a setting that a node always replaces.
var wallTimeDefaults = []string{
	"vclock/time.go", "storage/config.go", "internal/data/cas/service.go", "internal/repair/reap/reaper.go",
}

// CheckWallTime returns a message for each use of the machine's wall clock in the packages that decide about expiry.
// Those packages may still call time.Now for durations and deadlines, which need only the durationMethods. The check follows
// the result through Add, local variables and parameters, but not through fields. It identifies functions by their names.
func CheckWallTime(t *Tree) (problems []string) {
	files := slices.DeleteFunc(slices.Clone(t.Files), func(f *File) bool {
		dir := path.Dir(f.Path)
		return f.Test || isTestHelper(dir) || !matchesAny(expiryPackages, dir)
	})
	readers := findWallReaders(files)

	for _, f := range files {
		for _, decl := range f.AST.Decls {
			scan := wallTimeScan{file: f, readers: readers, variables: map[string]bool{}}
			ast.Inspect(decl, scan.visit)
			problems = append(problems, scan.problems...)
		}
	}
	return problems
}

// findWallReaders returns the keys of the functions that use a parameter as a wall time, directly or through other functions.
func findWallReaders(files []*File) map[string]bool {
	readers := map[string]bool{}
	for known := -1; known < len(readers); {
		known = len(readers)
		for _, f := range files {
			for _, decl := range f.AST.Decls {
				if function, ok := decl.(*ast.FuncDecl); ok && readsWallTime(f, function, readers) {
					readers[functionKey(f, function.Name.Name)] = true
				}
			}
		}
	}
	return readers
}

func readsWallTime(f *File, function *ast.FuncDecl, readers map[string]bool) bool {
	scan := wallTimeScan{file: f, readers: readers, variables: map[string]bool{}}
	for _, parameter := range function.Type.Params.List {
		for _, name := range parameter.Names {
			if nameOf(parameter.Type) == "time.Time" {
				scan.variables[name.Name] = true
			}
		}
	}
	if len(scan.variables) == 0 {
		return false
	}

	ast.Inspect(function, scan.visit)
	return len(scan.problems) > 0
}

// functionKey identifies a function or method that f declares or calls.
func functionKey(f *File, name string) string {
	if ast.IsExported(name) {
		return name
	}
	return path.Dir(f.Path) + "." + name
}

// wallTimeScan examines one declaration.
type wallTimeScan struct {
	file      *File
	readers   map[string]bool // see findWallReaders
	variables map[string]bool // those that hold the machine's time
	called    ast.Expr        // the function of the latest call
	problems  []string
}

func (s *wallTimeScan) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.AssignStmt:
		for i, value := range n.Rhs {
			if variable, isLocal := n.Lhs[i].(*ast.Ident); isLocal && s.isMachineTime(value) {
				s.variables[variable.Name] = true
			}
		}
	case *ast.KeyValueExpr:
		isTimeField := slices.Contains([]string{"now", "time"}, strings.ToLower(nameOf(n.Key)))
		if isTimeField && s.isMachineTime(n.Value) {
			s.report(n, "stores the machine's time in the field "+nameOf(n.Key))
		}
	case *ast.CallExpr:
		s.called = n.Fun
		s.checkCall(n)
	case *ast.SelectorExpr:
		if nameOf(n) == "time.Now" && n != s.called && !slices.Contains(wallTimeDefaults, s.file.Path) {
			s.report(n, "passes on the function time.Now")
		}
	}
	return true
}

func (s *wallTimeScan) checkCall(call *ast.CallExpr) {
	name := nameOf(call.Fun)
	method, isMethod := call.Fun.(*ast.SelectorExpr)
	isOnMachineTime := isMethod && s.isMachineTime(method.X)
	comparesWithMachine := isOnMachineTime || name == "time.Since" || name == "time.Until"
	passesMachineTime := slices.ContainsFunc(call.Args, s.isMachineTime)

	switch {
	case isOnMachineTime && !slices.Contains(durationMethods, name):
		s.report(call, "calls "+name+" on the machine's time")
	case passesMachineTime && s.readers[functionKey(s.file, name)]:
		s.report(call, "passes the machine's time to "+name)
	case comparesWithMachine && slices.ContainsFunc(call.Args, isStoredTime), passesMachineTime && isMethod && isStoredTime(method.X):
		s.report(call, "compares a stored time with the machine's time")
	}
}

func (s *wallTimeScan) isMachineTime(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		return s.variables[e.Name]
	case *ast.CallExpr:
		method, isMethod := e.Fun.(*ast.SelectorExpr)
		return nameOf(e.Fun) == "time.Now" || isMethod && method.Sel.Name == "Add" && s.isMachineTime(method.X)
	}
	return false
}

// isStoredTime reports whether e converts a timestamp or an expiry time, which has no monotonic reading.
func isStoredTime(e ast.Expr) bool {
	call, isCall := e.(*ast.CallExpr)
	return isCall && (nameOf(call.Fun) == "Wall" || strings.HasPrefix(nameOf(call.Fun), "time.Unix"))
}

// nameOf returns the last identifier of a name, qualified only if it belongs to package time.
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		if pkg, isIdent := e.X.(*ast.Ident); isIdent && pkg.Name == "time" {
			return "time." + e.Sel.Name
		}
		return e.Sel.Name
	}
	return ""
}

func (s *wallTimeScan) report(at ast.Node, what string) {
	s.problems = append(s.problems, fmt.Sprintf("%s %s: take the time for timestamps and expiry from cluster.Clock", s.file.position(at.Pos()), what))
}
