package operations

import (
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// loneNode is a cluster of one node, and the commands that talk to it.
type loneNode struct {
	t *testing.T
	*e2e.Dev
}

func startLone(t *testing.T) loneNode {
	t.Helper()
	d := lab.StartDev(t, "--nodes", "1", "--partitions", "16", "--durability", "os")
	e2e.Eventually(t, e2e.ShortTimeout, "dev is ready", func() error { return d.Stdout.CheckContains("\nready") })
	return loneNode{t, d}
}

// says runs a command that must end with the code and print all the texts. It returns the standard output.
func (n loneNode) says(command string, code int, texts ...string) string {
	n.t.Helper()
	p, got := lab.Run(n.t, e2e.LongTimeout, e2e.Command{Args: append(strings.Fields(command), "--endpoint", "http://"+n.HTTPAddr(0))})
	out := p.Stdout.String() + p.Stderr.String()
	if got != code {
		n.t.Errorf("%s: exit code %d, want %d:\n%s", command, got, code, out)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			n.t.Errorf("%s does not say %q:\n%s", command, text, out)
		}
	}
	return p.Stdout.String()
}

func TestDropAndCleanUp(t *testing.T) {
	t.Parallel()
	n := startLone(t)
	follows(t, n.Dev, "docs/operate/tombstones.md", "Drop a bucket", "")
	n.says("put mine k v", 0)
	n.says("bucket drop mine", 2, "add --yes")
	n.says("bucket drop mine --yes --before=", 2, "is not a valid time")
	n.says("bucket drop mine --yes --type none", 1, "Unknown bucket type")
	n.says("bucket drop mine --yes --before 2001-01-01T00:00:00Z", 0, "dropped 0 keys from mine; kept 1")
	for _, run := range []string{ // each lasts longer than a busy machine lets a process stand still
		"bench --bucket-prefix mine --for 3s --rate 10 --warm-up 0s --clients 1 --keys 5 --n 1",
		"check --bucket-prefix mine --for 3s --rate 7 --clients 2 --workload sets",
	} {
		before := n.says("buckets", 0, "mine\n")
		n.says(run, 0)
		if after := n.says("buckets", 0); after != before {
			t.Errorf("%s: the buckets were %q, and are %q", run, before, after)
		}
		n.says(run+" --keep", 0)
		if n.says("buckets", 0) == before {
			t.Errorf("%s --keep has kept nothing", run)
		}
	}
}
