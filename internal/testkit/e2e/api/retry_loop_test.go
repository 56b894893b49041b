package api

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// A script that copies the manual's loop must not mistake three failures for a success, and "set -e"
// must not stop the loop after the first failure.
func TestRetryLoopSucceedsOnlyWithAnAcknowledgement(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash")

	var commands strings.Builder
	for _, step := range parseExamples(t, "docs/develop/retries.md") {
		commands.WriteString(step.Commands)
	}
	loop, _, hasRead := strings.Cut(commands.String(), "curl -s http")
	if !hasRead {
		t.Fatal("the example no longer ends with a read")
	}

	const nodes = 3
	for failures := range nodes + 1 {
		fakes := fmt.Sprintf("sleep() { :; }; calls=0; curl() { ((++calls > %d)); }\n", failures)
		output, err := exec.CommandContext(t.Context(), "bash", "-ec", fakes+loop).CombinedOutput()

		hasSucceeded := err == nil
		isAcknowledged := failures < nodes
		if hasSucceeded != isAcknowledged {
			t.Errorf("after %d failed attempts, the loop returns %v and prints %q", failures, err, output)
		}
	}
}
