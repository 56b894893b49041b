package operations

import (
	"errors"
	"strings"
	"testing"

	"cartwheel/internal/e2e"
)

// loneNode is a cluster of one node, and the commands that talk to it.
type loneNode struct {
	t *testing.T
	*e2e.Dev
}

func startLone(t *testing.T) loneNode {
	t.Helper()
	d := lab.StartDev(t, "--nodes", "1", "--partitions", "16", "--durability", "os")
	e2e.Until(t, e2e.ShortTimeout, "dev is ready", func() error { return d.Stdout.Has("\nready") })
	return loneNode{t, d}
}

// says runs a command that must end with the code and print all the texts. It returns the standard output.
func (n loneNode) says(command string, code int, texts ...string) string {
	n.t.Helper()
	p, got := lab.Run(n.t, e2e.LongTimeout, e2e.Command{Args: append(strings.Fields(command), "--endpoint", "http://"+n.HTTP(0))})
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

// follows runs what docs/operations.md shows between a heading and the next one.
func follows(t *testing.T, d *e2e.Dev, heading, prelude string) {
	t.Helper()
	takes(t, d, prelude, operationsSteps(t, heading))
}

func takes(t *testing.T, d *e2e.Dev, prelude string, s e2e.Session) {
	t.Helper()
	for _, problem := range d.RunSessionAfter(t, prelude, s, t.TempDir(), "http://"+d.HTTP(0)) {
		t.Errorf("%s, %s", e2e.OperationsDocument, problem)
	}
}

// followsAndLooks is follows for a section whose last command only looks, and asks all members. That one is repeated until
// it shows what it should: a member that is slow to answer is left out of what it prints.
func followsAndLooks(t *testing.T, d *e2e.Dev, heading string) {
	t.Helper()
	s, dir := operationsSteps(t, heading), t.TempDir()
	last := len(s) - 1
	takes(t, d, "", s[:last])
	e2e.Until(t, e2e.ShortTimeout, e2e.OperationsDocument, func() error {
		if problems := d.RunSessionAfter(t, "", s[last:], dir, "http://"+d.HTTP(0)); len(problems) > 0 {
			return errors.New(strings.Join(problems, "\n"))
		}
		return nil
	})
}

// operationsSteps returns the commands of docs/operations.md between a heading and the next one.
func operationsSteps(t *testing.T, heading string) e2e.Session {
	t.Helper()
	e2e.NeedTools(t, "bash")
	before, section, _ := strings.Cut(lab.ReadFile(t, e2e.OperationsDocument), heading)
	section, _, _ = strings.Cut(section, "\n##")
	s, err := e2e.ParseConsole(strings.Repeat("\n", strings.Count(before, "\n")) + section)
	if err != nil || len(s) == 0 {
		t.Fatalf("%s, %s: %v", e2e.OperationsDocument, heading, err)
	}
	return s
}

func TestDropAndCleanUp(t *testing.T) {
	t.Parallel()
	n := startLone(t)
	follows(t, n.Dev, "### Drop a bucket", "")
	n.says("put mine k v", 0)
	n.says("bucket drop mine", 2, "say --yes")
	n.says("bucket drop mine --yes --before=", 2, "is not a time")
	n.says("bucket drop mine --yes --type none", 1, "Unknown bucket type")
	n.says("bucket drop mine --yes --before 2001-01-01T00:00:00Z", 0, "dropped 0 keys of mine; kept 1")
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
