package ui

import (
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// docComment matches JSDoc, in which import("./a.js") refers to a type and loads nothing.
	docComment = regexp.MustCompile(`(?s)/\*\*.*?\*/`)
	// importedFile matches static imports, re-exports and dynamic imports of another module.
	importedFile = regexp.MustCompile("\\b(?:from|import)\\s*\\(?\\s*[\"'`]([^\"'`\\s]+\\.js)[\"'`]")
)

// findImportCycle returns the modules of one import cycle, with the first repeated at the end, or
// nil if there is no cycle. sources maps the file name of each module to its source code.
func findImportCycle(sources map[string]string) []string {
	acyclic := map[string]bool{}
	var visit func(module string, importers []string) []string
	visit = func(module string, importers []string) []string {
		chain := append(slices.Clone(importers), module)
		if i := slices.Index(importers, module); i >= 0 {
			return chain[i:]
		}
		if acyclic[module] {
			return nil
		}
		code := docComment.ReplaceAllString(sources[module], "")
		for _, match := range importedFile.FindAllStringSubmatch(code, -1) {
			if cycle := visit(path.Base(match[1]), chain); cycle != nil {
				return cycle
			}
		}
		acyclic[module] = true
		return nil
	}
	for _, module := range slices.Sorted(maps.Keys(sources)) {
		if cycle := visit(module, nil); cycle != nil {
			return cycle
		}
	}
	return nil
}

// In an import cycle, a module can run before the constants that it imports are initialized. Whether
// the console then starts depends on the order of the imports.
func TestConsoleHasNoImportCycle(t *testing.T) {
	names, err := fs.Glob(files, "page/*.js")
	if err != nil || len(names) == 0 {
		t.Fatalf("found the modules %q: %v", names, err)
	}
	sources := map[string]string{}
	for _, name := range names {
		source, err := files.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		sources[path.Base(name)] = string(source)
	}
	if cycle := findImportCycle(sources); cycle != nil {
		t.Errorf("import cycle: %s", strings.Join(cycle, " -> "))
	}
}

func TestFindImportCycle(t *testing.T) {
	for lastModule, want := range map[string]string{
		``:                                       "",
		`/** @type {import("./a.js").Thing} */`:  "",
		`import { a } from "./a.js";`:            "a.js b.js c.js a.js",
		"import {\n  a,\n} from './a.js';":       "a.js b.js c.js a.js",
		`import "./b.js";`:                       "b.js c.js b.js",
		`export * from "./b.js";`:                "b.js c.js b.js",
		`const self = await import("/ui/c.js");`: "c.js c.js",
	} {
		cycle := findImportCycle(map[string]string{
			"a.js": `import { b } from "./b.js"; import { c } from "./c.js";`,
			"b.js": `import { c } from "./c.js";`,
			"c.js": lastModule,
		})
		if got := strings.Join(cycle, " "); got != want {
			t.Errorf("with %q in c.js: got the cycle %q, want %q", lastModule, got, want)
		}
	}
}
