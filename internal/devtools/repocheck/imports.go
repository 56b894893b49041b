package repocheck

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// Rule lists the packages of this module that a group of packages may import. The standard library is always allowed. Each entry
// is a directory relative to the module's root, and "dir/..." also matches all directories below dir.
type Rule struct {
	Packages    []string // the packages to which the rule applies
	Imports     []string
	TestImports []string // additional imports for test code
	NoLibraries bool     // forbids third-party libraries, unless a [Library] lists the package
	Reason      string   // shown with each violation
}

// Library restricts a third-party library to certain packages. The restriction also applies to tests, and the entry "dir_test"
// allows the library in only the test files of dir.
type Library struct {
	Path     string // an import path, which includes the paths below it
	Packages []string
	Reason   string
}

// CheckImports returns a message for each forbidden import, and for each package that no rule matches.
func CheckImports(t *Tree, rules []Rule, libraries []Library) []string {
	var problems []string
	for _, f := range t.Files {
		dir := path.Dir(f.Path)
		i := slices.IndexFunc(rules, func(r Rule) bool { return matchesAny(r.Packages, dir) })
		if i < 0 {
			problems = append(problems, fmt.Sprintf(
				"package %s belongs to no group: move it into one, or add it to internal/devtools/repocheck/rules.go", dir))
			continue
		}
		for _, imported := range f.importPaths() {
			var reason string
			if importedDir, ok := strings.CutPrefix(imported, t.Module+"/"); ok {
				reason = rules[i].moduleViolation(dir, importedDir, f.Test)
			} else if !isStandardLibrary(imported) {
				reason = rules[i].libraryViolation(dir, imported, f.Test, libraries)
			}
			if reason != "" {
				problems = append(problems, fmt.Sprintf("%s must not import %s: %s", f.Path, imported, reason))
			}
		}
	}
	return slices.Compact(problems) // The files of a package without a rule yield the same message.
}

// moduleViolation returns the reason why a file in dir must not import this module's package
// importedDir, or "" if the import is allowed. Test files (isTestFile) and packages of test helpers
// may also use r.TestImports.
func (r Rule) moduleViolation(dir, importedDir string, isTestFile bool) string {
	isTestCode := isTestFile || isTestHelper(dir)
	isDevelopmentCode := isWithin(dir, "internal/testkit") || isWithin(dir, "internal/devtools")
	switch {
	case isTestHelper(importedDir) && !isTestCode && !isDevelopmentCode:
		return `a package whose name ends in "test" is only for tests`
	case importedDir == dir, matchesAny(r.Imports, importedDir), isTestCode && matchesAny(r.TestImports, importedDir):
		return ""
	}
	return r.Reason
}

// libraryViolation returns the reason why the package in dir must not import a third-party package, or "" if the import is allowed.
func (r Rule) libraryViolation(dir, imported string, isTest bool, libraries []Library) string {
	for _, library := range libraries {
		if isWithin(imported, library.Path) {
			if matchesAny(library.Packages, dir) || isTest && slices.Contains(library.Packages, dir+"_test") {
				return ""
			}
			return library.Reason
		}
	}
	if r.NoLibraries {
		return r.Reason
	}
	return ""
}

// isTestHelper reports whether dir is named like a package of test helpers, such as storagetest.
func isTestHelper(dir string) bool { return strings.HasSuffix(dir, "test") }

// isStandardLibrary reports whether an import path from outside this module belongs to the standard library. The paths of all
// other libraries start with a domain name.
func isStandardLibrary(importPath string) bool {
	first, _, _ := strings.Cut(importPath, "/")
	return !strings.Contains(first, ".")
}

// matchesAny reports whether dir matches one of the patterns, which have the form that [Rule] describes.
func matchesAny(patterns []string, dir string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		root, isTree := strings.CutSuffix(pattern, "/...")
		return dir == root || isTree && isWithin(dir, root)
	})
}

// isWithin reports whether a slash-separated path is root or lies below root.
func isWithin(path, root string) bool {
	return path == root || strings.HasPrefix(path, root+"/")
}
