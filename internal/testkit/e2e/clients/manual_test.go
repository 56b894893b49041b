package clients

import (
	"context"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestManualPrograms runs the manual's Python and JavaScript programs.
func TestManualPrograms(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	t.Run("python", func(t *testing.T) {
		requirePython(t)
		c.runManualProgram(t, "python", "'tea'", "python3", "-")
	})
	t.Run("javascript", func(t *testing.T) {
		requireNodeJS(t)
		c.runManualProgram(t, "js", "'jam'", "node", "--input-type=module")
	})
}

// runManualProgram pipes a code block into a command, whose output must contain want. The code block's language is also the name
// of the client's directory, in which Node.js finds the package by its name.
func (c *cluster) runManualProgram(t *testing.T, language, want string, command ...string) {
	_, program, _ := strings.Cut(lab.ReadFile(t, "docs/develop/clients.md"), "```"+language+"\n")
	program, _, _ = strings.Cut(program, "```")
	for i, port := range []string{"8098", "8108", "8118"} {
		program = strings.ReplaceAll(program, "http://127.0.0.1:"+port, c.urls[i])
	}
	ctx, cancel := context.WithTimeout(t.Context(), e2e.ShortTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir = filepath.Join(lab.Root, "clients", language)
	cmd.Env = clientEnvironment()
	cmd.Stdin = strings.NewReader(program)
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		t.Errorf("the program has not printed %s (error: %v):\n%s", want, err, out)
	}
}
