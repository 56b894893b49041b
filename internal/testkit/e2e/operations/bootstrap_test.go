package operations

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const deployPage = "docs/operate/deploy.md"

// TestBootstrapDocument starts the three nodes of the page on deployment, with local ports instead
// of the documented addresses.
func TestBootstrapDocument(t *testing.T) {
	t.Parallel()
	section := strings.ReplaceAll(lab.ReadSection(t, deployPage, "Start nodes without systemd"), "\\\n", "")
	commands := regexp.MustCompile(`(?m)^(\w)\$ cartwheel (.*)$`).FindAllStringSubmatch(section, -1)
	if len(commands) != 3 {
		t.Fatalf("%s shows %d nodes", deployPage, len(commands))
	}
	var nodes []*e2e.Node
	var replacements []string
	for i, command := range commands {
		n := lab.NewNode(t, command[1], t.TempDir())
		nodes = append(nodes, n)
		replacements = append(replacements, fmt.Sprintf("10.0.0.%d:8098", i+1), n.HTTP, fmt.Sprintf("10.0.0.%d:8099", i+1), n.Peer)
	}
	for i, n := range nodes {
		line := strings.NewReplacer(append(replacements, "/var/lib/cartwheel", n.Dir)...).Replace(commands[i][2])
		if strings.Contains(line, "10.0.0.") || !strings.Contains(line, n.Dir) {
			t.Fatalf("the command still has a documented address or directory: %s", line)
		}
		n.Args = strings.Fields(line)
		n.Start(t)
		if i == 0 {
			e2e.Eventually(t, e2e.ShortTimeout, "the first node logs that it waits for the others", func() error { return n.Stderr.CheckContains("found 1 of 3 expected nodes") })
			if n.CheckReady() == nil {
				t.Error("the first node is ready without the others")
			}
		}
	}
	for _, n := range nodes {
		n.AwaitReady(t)
		n.AwaitAlive(t, 3)
	}
}
