package operations

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestFormDocument starts the three machines of the page on deployment, with local ports instead of their addresses.
func TestFormDocument(t *testing.T) {
	t.Parallel()
	const page = "docs/operate/deploy.md"
	section := strings.ReplaceAll(lab.ReadSection(t, page, "Start nodes without systemd"), "\\\n", "")
	commands := regexp.MustCompile(`(?m)^(\w)\$ cartwheel (.*)$`).FindAllStringSubmatch(section, -1)
	if len(commands) != 3 {
		t.Fatalf("%s shows %d nodes", page, len(commands))
	}
	var nodes []*e2e.Node
	var places []string
	for i, command := range commands {
		n := lab.NewNode(t, command[1], t.TempDir())
		nodes = append(nodes, n)
		places = append(places, fmt.Sprintf("10.0.0.%d:8098", i+1), n.HTTP, fmt.Sprintf("10.0.0.%d:8099", i+1), n.Peer)
	}
	for i, n := range nodes {
		line := strings.NewReplacer(append(places, "/var/lib/cartwheel", n.Dir)...).Replace(commands[i][2])
		if strings.Contains(line, "10.0.0.") || !strings.Contains(line, n.Dir) {
			t.Fatalf("this is not for this machine: %s", line)
		}
		n.Args = strings.Fields(line)
		n.Start(t)
		if i == 0 {
			e2e.Eventually(t, e2e.ShortTimeout, "the first node says what it waits for", func() error { return n.Stderr.CheckContains("found 1 of 3 expected nodes") })
			if n.CheckReady() == nil {
				t.Error("the first node serves alone")
			}
		}
	}
	for _, n := range nodes {
		n.AwaitReady(t)
		n.AwaitAlive(t, 3)
	}
}
