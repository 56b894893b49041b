package operations

import (
	"strings"
	"testing"

	"cartwheel/internal/e2e"
)

func TestTokensDocument(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(lab.ReadFile(t, "docs/security.md"), "\n## Tokens and roles\n")
	section, _, _ = strings.Cut(section, "\n## ")
	s, err := e2e.ParseConsole(section)
	if err != nil || section == "" {
		t.Fatalf("docs/security.md has no commands about tokens: %v", err)
	}
	for _, problem := range lab.RunSession(t, s) {
		t.Errorf("docs/security.md, below Tokens and roles, %s", problem)
	}
}
