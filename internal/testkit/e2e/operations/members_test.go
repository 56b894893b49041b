package operations

import (
	"fmt"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestMembersDocument runs the membership changes that the manual shows on a local cluster.
func TestMembersDocument(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "pkill")
	const page = "docs/operate/membership.md"
	s := manualSteps(t, page, "Practise on a local cluster")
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
	runSteps(t, d, page, prelude, s)
}
