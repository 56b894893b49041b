package install

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

func TestVersionHasSevenDigitsOfTheCommit(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "make")
	dir := newGitRepo(t, "Makefile", "deploy", "docs", "cmd")
	commit := runBash(t, dir, "git rev-parse HEAD")[:7]
	const show = `mkdir -p .ci; echo 'echo -trimpath' >.ci/goflags; chmod +x .ci/goflags
		echo 'show: ; @echo $(VERSION)' | make -s -f Makefile -f - show | cut -d + -f 2`

	for _, c := range []struct{ setup, want string }{
		{"true", commit},
		{"git config core.abbrev 12", commit},
		{"echo >>Makefile", commit + "-dirty"},
	} {
		if got := runBash(t, dir, c.setup+"; "+show); got != c.want {
			t.Errorf("%s: got %q, want %q", c.setup, got, c.want)
		}
	}
}
