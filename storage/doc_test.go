package storage

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestMapNamesEveryFile(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	_, fileMap, _ := strings.Cut(string(doc), "// # Files\n")
	fileMap, _, _ = strings.Cut(fileMap, "// # ")
	named := regexp.MustCompile(`\w+\.go|internal/\w+`).FindAllString(fileMap, -1)

	sources, _ := filepath.Glob("*.go") // The patterns are valid.
	packages, _ := filepath.Glob("internal/*")
	existing := slices.DeleteFunc(append(sources, packages...), func(name string) bool {
		return name == "doc.go" || strings.HasSuffix(name, "_test.go")
	})

	for _, name := range existing {
		if !slices.Contains(named, filepath.ToSlash(name)) {
			t.Errorf("add %s to the map in doc.go", name)
		}
	}
	for _, name := range named {
		if _, err := os.Stat(name); err != nil {
			t.Errorf("the map in doc.go names %s: %v", name, err)
		}
	}
}
