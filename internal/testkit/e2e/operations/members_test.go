package operations

import (
	"fmt"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestGrowAndShrinkWithCommands adds, replaces, force-removes and decommissions nodes of a local cluster.
func TestGrowAndShrinkWithCommands(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "pkill")
	const file = "internal/testkit/e2e/testdata/members.txt"
	s, err := e2e.ParseConsole(lab.ReadFile(t, file))
	if err != nil || len(s) == 0 {
		t.Fatalf("%s has no commands: %v", file, err)
	}
	d := lab.StartDevAt(t, lab.AllocateDevPorts(t, 6), "--nodes", "1")
	e2e.Eventually(t, e2e.ShortTimeout, "dev is ready", func() error { return d.Stdout.CheckContains("\nready") })
	// The prelude lets the session kill only the processes of this cluster, and stops the session's
	// background jobs when the session exits.
	prelude := fmt.Sprintf(`pkill() { command pkill -P %d "$@"; }
cartwheel() {
	case $1 in
	dev) command cartwheel "$@" --port %d ;;
	serve) exec cartwheel "$@" >node.log 2>&1 ;;
	*) command cartwheel "$@" ;;
	esac
}
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
`, d.Pid(), d.Port)
	runSteps(t, d, file, prelude, s)
}
