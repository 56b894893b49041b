package operations

import (
	"fmt"
	"strings"
	"testing"

	"cartwheel/internal/e2e"
)

// TestMembersDocument runs what docs/operations.md shows of changes.
func TestMembersDocument(t *testing.T) {
	t.Parallel()
	e2e.NeedTools(t, "bash", "pkill")
	const heading = "\n### Try each change\n"
	before, section, found := strings.Cut(lab.ReadFile(t, e2e.OperationsDocument), heading)
	section, _, ended := strings.Cut(section, "\n## ")
	s, err := e2e.ParseConsole(strings.Repeat("\n", strings.Count(before+heading, "\n")) + section)
	if err != nil || !found || !ended {
		t.Fatalf("%s has no section %q with commands: %v", e2e.OperationsDocument, strings.TrimSpace(heading), err)
	}
	d := lab.StartDevAt(t, lab.DevPorts(t, 6), "--nodes", "1")
	e2e.Until(t, e2e.ShortTimeout, "dev is ready", func() error { return d.Stdout.Has("\nready") })
	// Only processes of this cluster can be killed, and what the session leaves in the background ends with it.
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
	for _, problem := range d.RunSessionAfter(t, prelude, s, t.TempDir(), "http://"+d.HTTP(0)) {
		t.Errorf("%s, %s", e2e.OperationsDocument, problem)
	}
}
