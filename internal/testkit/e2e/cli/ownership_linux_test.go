package cli

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// A node reads the roster later than its other files, when it joins the cluster.
func TestRosterOfAnotherUserGetsAdvice(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can give a file to another user")
	}
	e2e.RequireTools(t, "setpriv")

	n, dir := newStoppedNode(t)
	roster := filepath.Join(dir, "roster.json")
	e2e.WriteFile(t, roster, "{}")
	if err := errors.Join(os.Chmod(roster, 0o600), os.Chown(roster, 800, 800)); err != nil {
		t.Fatal(err)
	}

	// Without its capabilities, root cannot read the files of other users.
	args := slices.Concat([]string{"--bounding-set=-all", "--inh-caps=-all", lab.Binary}, n.Args)
	lab.WithBinary("setpriv").ExpectError(t, e2e.Command{Args: args}, 1, "roster.json belongs to user 800", "chown -R 0 ")
}
