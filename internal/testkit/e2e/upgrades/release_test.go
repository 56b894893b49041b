package upgrades

import (
	"sync"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// release is an earlier version, which is built from the git history once for all tests.
type release struct {
	commit string
	build  func() (*e2e.Lab, error)
}

func newRelease(commit string) release {
	return release{commit, sync.OnceValues(func() (*e2e.Lab, error) { return lab.BuildCommit(commit) })}
}

var latestRelease = newRelease(e2e.LatestRelease)

// newLab returns a lab that runs the release. It skips the test unless
// the repository has the release's commit.
func (r release) newLab(t *testing.T) *e2e.Lab {
	t.Helper()
	lab.RequireCommit(t, r.commit)
	built, err := r.build()
	if err != nil {
		t.Fatal(err)
	}
	return built
}
