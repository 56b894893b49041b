package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// survivorList is the file that lists the survivors of one source file.
type survivorList string

func survivorsOf(resultDir, source string) survivorList {
	return survivorList(filepath.Join(resultDir, source+".txt"))
}

// save replaces the list with the mutations that were not caught, and returns its lines.
func (l survivorList) save(mutations []*mutation) (lines []string, err error) {
	for _, m := range mutations {
		if m.status != caught {
			lines = append(lines, fmt.Sprintf("%s:%d: %s (%s)\n", m.file, m.line, m.name(), m.status))
		}
	}

	if err := os.MkdirAll(filepath.Dir(string(l)), 0o755); err != nil {
		return nil, err
	}
	return lines, os.WriteFile(string(l), []byte(strings.Join(lines, "")), 0o644)
}

// filter returns the mutations that are on the list.
func (l survivorList) filter(mutations []*mutation) ([]*mutation, error) {
	text, err := os.ReadFile(string(l))
	if err != nil {
		return nil, fmt.Errorf("AGAIN needs the survivors of an earlier run: %w", err)
	}

	isUnlisted := func(m *mutation) bool { return !strings.Contains(string(text), ": "+m.name()+" (") }
	return slices.DeleteFunc(mutations, isUnlisted), nil
}
