package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestCommandExplainsSurprises runs command lines in order. Each must print the given text to standard error, or nothing.
func TestCommandExplainsSurprises(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	file := filepath.Join(t.TempDir(), "records")
	must(t, os.WriteFile(file, []byte(`{"key":"k","value":"v"}`+"\n"), 0o600))
	for _, step := range []struct {
		line   string
		code   int
		stderr string
	}{
		{"put same k v", 0, ""},
		{"put same k v --replace=false", 0, ""},
		{"get same k", 0, ""},
		{"put same k w", 0, ""},
		{"get same k", 0, ""},
		{"put same k x --replace=false", 0, ""},
		{"get same k", 4, "--context"},
		{"put same k x --replace --context c", 2, "cannot be combined"},
		{"load same FILE --replace", 0, ""},
		{"get same k", 0, ""},
		{"delete same k", 0, ""},
		{"load twice FILE", 0, ""},
		{"load twice FILE", 0, ""},
		{"get twice k", 0, ""},
		{"incr likes a 5 --type default", 0, ""},
		{"incr likes a 5", 1, `give the type "default"`},
		{"update likes a 2", 1, `give the type "default"`},
		{"incr views a", 0, ""},
		{"get likes a --type counters", 3, "use --type default"},
		{"get views a", 3, "use --type counters"},
		{"delete views a", 3, "use --type counters"},
		{"keys views", 0, "use --type counters"},
		{"count views", 0, "use --type counters"},
		{"export views", 0, "use --type counters"},
		{"buckets", 0, "use --type counters"},
		{"keys nowhere", 0, ""},
		{"keys likes --prefix x", 0, ""},
		{`put links k {"owner":"ann"} --type consistent`, 0, ""},
		{"index add links owner_bin /owner", 0, "use --type consistent"},
		{"query links owner_bin ann", 0, "use --type consistent"},
		{"query links owner_bin ann --type consistent", 3, "the index owner_bin exists in another bucket type; use --type default"},
		{"index drop links owner_bin --type consistent", 3, "use --type default"},
		{"query links size_num 1", 3, "cartwheel index add"},
		{"query links size_num 1 --allow-empty", 3, "cartwheel index add"},
		{"query links owner_bin ann --resolve siblings", 2, "needs --values"},
		{"keys links --resolve siblings", 2, "needs --values"},
		{"get b k --type nosuch", 3, "nosuch"},
		{"put b k v --type nosuch", 3, "nosuch"},
		{"keys b --type nosuch", 3, "nosuch"},
		{"query b f_bin a --type nosuch", 3, "nosuch"},
	} {
		args := append([]string{"--endpoint=" + c.urls[0]}, strings.Fields(strings.Replace(step.line, "FILE", file, 1))...)
		check := func() error {
			p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: args})
			if stderr := p.Stderr.String(); code != step.code || !strings.Contains(stderr, step.stderr) || step.stderr == "" && stderr != "" {
				return fmt.Errorf("%s: exit code %d with %q, want %d with %q", step.line, code, stderr, step.code, step.stderr)
			}
			return nil
		}
		if strings.Contains(step.stderr, "use --type") { // On a slow machine, the search of the other types can time out.
			e2e.Eventually(t, e2e.ShortTimeout, "the command names the other type", check)
		} else if err := check(); err != nil {
			t.Error(err)
		}
	}
}
