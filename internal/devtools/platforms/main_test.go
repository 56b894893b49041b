package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The test module has compile errors that affect only some platforms, one of them in a test file.
func TestPlatformSpecificErrorsAreFound(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":           "module m\n\ngo 1.26\n",
		"m.go":             "package m\n\nfunc size() uint64 { return limit }\n",
		"limit_linux.go":   "package m\n\nconst limit = 1 << 40\n",
		"limit_darwin.go":  "package m\n\nconst limit = 1 << 40\n",
		"m_darwin_test.go": "package m\n\nvar _ string = size()\n",
		"m_arm64.go":       "package m\n\nfunc f() { unused := size() }\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for platform, wantErr := range map[string]string{
		"linux/amd64":   "",
		"darwin/amd64":  "m_darwin_test.go:3:16",
		"linux/arm64":   "m_arm64.go:3:12",
		"windows/amd64": "undefined: limit",
		"linux/none":    "linux/none",
		"linux":         "linux:",
	} {
		err := checkPlatforms(dir, []string{platform})
		if wantErr == "" && err != nil || wantErr != "" && (err == nil || !strings.Contains(err.Error(), wantErr)) {
			t.Errorf("%s: %v, want %q", platform, err, wantErr)
		}
	}
}
