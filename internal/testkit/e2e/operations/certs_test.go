package operations

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestCertificatesDocument runs the commands of the page on TLS, and compares their output with the
// page.
func TestCertificatesDocument(t *testing.T) {
	t.Parallel()
	const page = "docs/operate/tls.md"
	s, err := e2e.ParseConsole(lab.ReadFile(t, page))
	if err != nil {
		t.Fatal(err)
	}
	for _, problem := range lab.RunSession(t, s) {
		t.Errorf("%s, %s", page, problem)
	}
}
