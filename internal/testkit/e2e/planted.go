package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Edit replaces a text of a source file by another one.
type Edit struct {
	File     string // below the root, with slashes
	Old, New string // Old stands there exactly once
}

// Planted builds the binary from sources with a bug planted in them; the repository is not
// touched. It returns a lab for that binary, as [Lab.WithBinary] does.
// An edit that does not fit the source any more is an error.
func (l *Lab) Planted(name string, edits ...Edit) (*Lab, error) {
	overlay, err := l.Overlay(name, edits...)
	if err != nil {
		return nil, err
	}
	p := l.WithBinary(l.Binary + "-" + name)
	if err := p.build("-overlay", overlay); err != nil {
		return nil, fmt.Errorf("plant %s: %w", name, err)
	}
	return p, nil
}

// Overlay returns a file for the flag -overlay of the go command, with which that sees the edited sources.
func (l *Lab) Overlay(name string, edits ...Edit) (string, error) {
	dir := filepath.Join(l.dir, "planted", name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("make the directory of planted sources: %w", err)
	}
	replace := map[string]string{}
	for i, e := range edits {
		path := filepath.Join(l.Root, filepath.FromSlash(e.File))
		if replace[path] != "" {
			return "", fmt.Errorf("plant %s: %s is edited twice", name, e.File)
		}
		source, err := os.ReadFile(path)
		if err != nil {
			return "", fmt.Errorf("plant %s: %w", name, err)
		}
		if n := strings.Count(string(source), e.Old); n != 1 {
			return "", fmt.Errorf("plant %s: %s has this text %d times, want once; adapt the bug to the source:\n%s", name, e.File, n, e.Old)
		}
		replace[path] = filepath.Join(dir, fmt.Sprintf("%d.go", i))
		if err := os.WriteFile(replace[path], []byte(strings.Replace(string(source), e.Old, e.New, 1)), 0o644); err != nil {
			return "", fmt.Errorf("plant %s: %w", name, err)
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(overlay, text, 0o644); err != nil {
		return "", fmt.Errorf("plant %s: %w", name, err)
	}
	return overlay, nil
}
