package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// The data directory has format 2 only while older versions could not read it.
func TestBlobFilesDetermineTheDirectoryFormat(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, large := env.StartCluster(2), strings.Repeat("v", node.MinBlobBytes)
		wantFormat := func(when, want string) {
			t.Helper()
			identity, err := os.ReadFile(filepath.Join(nodes[0].Config.DataDir, "cartwheel.json"))
			if err != nil || !strings.Contains(string(identity), `"format":`+want) || nodes[0].Store.HasBlobFiles() != (want == "2") {
				t.Errorf("%s: %s, %v; want format %s", when, identity, err, want)
			}
		}
		nodes[1].Stop()
		env.Await("n2 to be down", func() bool { return !nodetest.AllConnected(nodes[:1]) })
		nodes[0].Put("early?w=1&dw=1", large)
		wantFormat("while a member of unknown version is down", "1")

		env.Restart(nodes, 1)
		env.Await("both nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		nodes[0].Put("late?w=all", large)
		wantFormat("after a large write", "2")

		nodes[0].Stop()
		nodes[0].Config.NoBlobFiles = true
		env.Restart(nodes, 0)
		env.Await("n1 to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		wantFormat("after a start without blob files", "1")
		if o := nodes[0].LocalObject("late"); len(o.Siblings) != 1 || string(o.Siblings[0].Value) != large {
			t.Errorf("the object has %d siblings with %d bytes", len(o.Siblings), o.ValueBytes())
		}
	})
}
