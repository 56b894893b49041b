package operations

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// TestDataCentresDocument runs the commands of docs/operate/data-centres.md with two zones, one of which is lost.
func TestDataCentresDocument(t *testing.T) {
	longtest.SkipUnlessChecking(t)
	t.Parallel()
	e2e.RequireTools(t, "curl")
	const page = "docs/operate/data-centres.md"
	var nodes []*e2e.Node
	startZone := func(zone string, flags ...string) []*e2e.Node {
		for range 3 {
			name := fmt.Sprint("n", len(nodes)+1)
			n := lab.NewNode(t, name, filepath.Join(t.TempDir(), name), flags...)
			nodes = append(nodes, n)
			n.Start(t, "--zone", zone, "--join", nodes[0].Peer, "--partitions", "8", "--memory", "8%")
		}
		return nodes[len(nodes)-3:]
	}
	east := startZone("east", "--expect", "6")
	west := startZone("west", "--expect", "6")
	run := func(heading string) {
		t.Helper()
		steps := manualSteps(t, page, heading)
		addresses := strings.NewReplacer("east:8098", east[0].HTTP, "west:8098", west[0].HTTP)
		for i := range steps {
			steps[i].Commands = addresses.Replace(steps[i].Commands)
		}
		if problems := lab.RunScript(t, "", steps, t.TempDir(), "CARTWHEEL_ENDPOINT="+east[0].HTTP); len(problems) > 0 {
			t.Fatalf("%s, %s", page, strings.Join(problems, "\n"))
		}
	}
	await := func(args ...string) {
		t.Helper()
		e2e.Eventually(t, e2e.ShortTimeout, fmt.Sprint(args, " succeeds"), func() error {
			if p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: append(args, "--endpoint", east[0].HTTP)}); code != 0 {
				return fmt.Errorf("%s%s", p.Stdout.String(), p.Stderr.String())
			}
			return nil
		})
	}
	for _, n := range nodes {
		n.AwaitReady(t)
		n.AwaitAlive(t, len(nodes))
	}
	await("status", "--check", "--watch")
	run("Set up")
	run("Choose R and W")
	for _, n := range west {
		n.Kill()
	}
	run("Remove a lost zone")
	west = startZone("west", "--staged")
	await("cluster", "plan", "--join", "n7,n8,n9")
	run("Rebuild the zone")
}
