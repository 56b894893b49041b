package cli

import (
	"os/exec"
	"regexp"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

func TestDevSuggestsAWriteAndARead(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl")
	d := lab.StartDev(t)
	d.AwaitReady(t)

	commands := regexp.MustCompile(`curl .*/v1/.*\n`).FindAllString(d.Stdout.String(), -1)
	if len(commands) != 2 {
		t.Fatalf("dev should suggest two requests below /v1, but has printed:\n%s", d.Stdout.String())
	}

	write, read := commands[0], commands[1]
	shell := exec.CommandContext(t.Context(), "bash", "-ec", write+read)
	shell.Env = lab.Environment()
	if out, err := shell.Output(); err != nil || string(out) != `{"n":1}` {
		t.Errorf("the commands %q have printed %q (%v), want the value", commands, out, err)
	}
}
