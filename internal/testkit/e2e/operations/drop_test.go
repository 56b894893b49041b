package operations

import (
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// singleNode is a cluster of one node, with a helper that runs commands against it.
type singleNode struct {
	t *testing.T
	*e2e.Dev
}

func startSingleNode(t *testing.T) singleNode {
	t.Helper()
	d := lab.StartDev(t, "--nodes", "1", "--partitions", "16", "--durability", "os")
	e2e.Eventually(t, e2e.ShortTimeout, "dev is ready", func() error { return d.Stdout.CheckContains("\nready") })
	return singleNode{t, d}
}

// expectCommand runs a command that must exit with the given code and print all the texts. It
// returns the standard output.
func (n singleNode) expectCommand(command string, code int, texts ...string) string {
	n.t.Helper()
	p, got := lab.Run(n.t, e2e.LongTimeout, e2e.Command{Args: append(strings.Fields(command), "--endpoint", "http://"+n.HTTPAddr(0))})
	out := p.Stdout.String() + p.Stderr.String()
	if got != code {
		n.t.Errorf("%s: exit code %d, want %d:\n%s", command, got, code, out)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			n.t.Errorf("%s does not print %q:\n%s", command, text, out)
		}
	}
	return p.Stdout.String()
}

func TestDropAndCleanUp(t *testing.T) {
	t.Parallel()
	n := startSingleNode(t)
	runSection(t, n.Dev, "docs/develop/expiry-and-deletes.md", "Drop a bucket", "")
	n.expectCommand("put uploads fresh v --ttl 1h", 0)
	runSection(t, n.Dev, "docs/operate/disks.md", "Free expired values", "")
	n.expectCommand("get uploads fresh", 0)
	n.expectCommand("put mine k v", 0)
	n.expectCommand("bucket drop mine", 2, "add --yes")
	n.expectCommand("bucket drop mine --before 2001-01-01T00:00:00Z", 2, "that were written before 2001")
	n.expectCommand("bucket drop mine --yes --before=", 2, "--before is empty")
	n.expectCommand("bucket drop mine --yes --type none", 3, "Unknown bucket type")
	n.expectCommand("bucket drop mine --yes --before 2001-01-01T00:00:00Z", 0, "dropped 0 keys from mine; kept 1")
	for _, run := range []string{ // Each run is longer than a stall of the process on a busy machine.
		"bench --bucket-prefix mine --for 3s --rate 10 --warm-up 0s --clients 1 --keys 5 --n 1",
		"check --bucket-prefix mine --for 3s --rate 7 --clients 2 --workload sets",
	} {
		before := n.expectCommand("buckets", 0, "mine\n")
		n.expectCommand(run, 0)
		if after := n.expectCommand("buckets", 0); after != before {
			t.Errorf("%s: the buckets were %q, and are %q", run, before, after)
		}
		n.expectCommand(run+" --keep", 0)
		if n.expectCommand("buckets", 0) == before {
			t.Errorf("%s --keep has kept nothing", run)
		}
	}
}
