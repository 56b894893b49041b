package operations

import "testing"

// TestCertificatesDocument runs the manual's commands that create certificates, and compares their
// output with the page.
func TestCertificatesDocument(t *testing.T) {
	t.Parallel()
	for _, problem := range lab.RunSession(t, manualSteps(t, securityPage, "Add certificates")) {
		t.Errorf("%s, %s", securityPage, problem)
	}
}
