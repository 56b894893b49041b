package operations

import "testing"

const securityPage = "docs/operate/security.md"

func TestTokensDocument(t *testing.T) {
	t.Parallel()
	for _, problem := range lab.RunSession(t, manualSteps(t, securityPage, "Manage tokens")) {
		t.Errorf("%s, %s", securityPage, problem)
	}
}
