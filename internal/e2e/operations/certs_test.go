package operations

import (
	"strings"
	"testing"

	"cartwheel/internal/e2e"
)

// TestCertificatesDocument runs the commands of the section on certificates, and compares what they print.
func TestCertificatesDocument(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(lab.ReadFile(t, "docs/security.md"), "\n## Certificates\n")
	section, _, _ = strings.Cut(section, "\n## ")
	s, err := e2e.ParseConsole(section)
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range lab.RunSession(t, s) {
		t.Errorf("docs/security.md, below Certificates, %s", problem)
	}
}
