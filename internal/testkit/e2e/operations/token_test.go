package operations

import "testing"

const tokensPage = "docs/operate/tokens.md"

func TestTokensDocument(t *testing.T) {
	t.Parallel()
	for _, problem := range lab.RunSession(t, manualSteps(t, tokensPage, "Manage tokens")) {
		t.Errorf("%s, %s", tokensPage, problem)
	}
}
