package auth

import (
	"path/filepath"
	"testing"

	"cartwheel/internal/testkit/synctrace"
)

// A power failure must neither empty the file nor bring back a revoked token.
func TestSyncOrderOfAnEdit(t *testing.T) {
	synctrace.Check(t, func(_ *testing.T, dir string) func() error {
		return func() error {
			return editTokensFile(filepath.Join(dir, "tokens"), func(*tokensFile) error { return nil })
		}
	}, `
		write .cartwheel-new-*
		sync .cartwheel-new-*
		rename .cartwheel-new-* tokens
		sync .
		return`)
}
