package cli_test

import (
	"os"
	"strings"
	"testing"

	"cartwheel/internal/cli"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestUnexpandedPathsAreRejected(t *testing.T) {
	endpoint := clitest.RefusingAddress(t)
	t.Chdir(t.TempDir())
	for _, line := range []string{
		"backup ~/x", "backup b --since ~/x", "restore ~/x", "load b ~/x", "import --checkpoint ~/x",
		"dev --data ~/x --nodes 0", // If the path is accepted, no nodes must start on the default ports.
		"bench --json ~/x", "bench --report ~/x", "bench --png ~/x", "check --history ~/x", "check --judge ~/x", "ring simulate --svg ~/x",
		"certs init a=127.0.0.1 --dir ~/x", "certs show ~/x", "config check ~/x", "token list --tokens ~/x", "serve --config ~/x",
		"status --ca ~/x", "status --token-file ~/x", "status --cert ~/x --cert-key ~/x",
		"CARTWHEEL_TOKENS token list", "CARTWHEEL_CA status", "CARTWHEEL_TOKEN_FILE status", "CARTWHEEL_CONFIG serve",
	} {
		t.Run(line, func(t *testing.T) {
			args := append(strings.Fields(line), "--endpoint", endpoint)
			if strings.HasPrefix(line, "CARTWHEEL_") {
				t.Setenv(args[0], "~/x")
				args = args[1:]
			}
			var out strings.Builder
			if code := cli.Run(t.Context(), clitest.Version, args, strings.NewReader(""), &out, &out); code != exit.Usage || !strings.Contains(out.String(), "starts with ~") {
				t.Errorf("exit code %d: %s", code, out.String())
			}
		})
	}
	if left, _ := os.ReadDir("."); len(left) > 0 {
		t.Errorf("the commands created %v", left)
	}
}
