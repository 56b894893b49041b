package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Edit is a text replacement in a source file. Tests use edits to plant a deliberate bug.
type Edit struct {
	File     string // a slash-separated path, relative to the root of the repository
	Old, New string // Old must occur exactly once in the file.
}

// BuildWithBug builds the binary with the edits applied, without modifying the repository. It
// returns a lab for that binary, as [Lab.WithBinary] does. It fails if an edit no longer matches
// the source.
func (l *Lab) BuildWithBug(name string, edits ...Edit) (*Lab, error) {
	overlay, err := l.WriteOverlay(name, edits...)
	if err != nil {
		return nil, err
	}
	p := l.WithBinary(l.Binary + "-" + name)
	if err := p.buildBinary("-overlay", overlay); err != nil {
		return nil, fmt.Errorf("plant %s: %w", name, err)
	}
	return p, nil
}

// WriteOverlay writes edited copies of the source files. It returns the path of a file for the go
// command's -overlay flag, which makes a build use these copies. Each file may have only one edit.
func (l *Lab) WriteOverlay(name string, edits ...Edit) (string, error) {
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
