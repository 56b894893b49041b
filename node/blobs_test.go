package node

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The data directory has format 2 only while older versions could not read it.
func TestBlobFilesDetermineTheDirectoryFormat(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, large := env.startCluster(2), strings.Repeat("v", minBlobBytes)
		wantFormat := func(when, want string) {
			t.Helper()
			identity, err := os.ReadFile(filepath.Join(nodes[0].cfg.DataDir, "cartwheel.json"))
			if err != nil || !strings.Contains(string(identity), `"format":`+want) || nodes[0].store.HasBlobFiles() != (want == "2") {
				t.Errorf("%s: %s, %v; want format %s", when, identity, err, want)
			}
		}
		nodes[1].stop()
		env.await("n2 to be down", func() bool { return !allConnected(nodes[:1]) })
		nodes[0].put("early?w=1&dw=1", large)
		wantFormat("while a member of unknown version is down", "1")

		env.restart(nodes, 1)
		env.await("both nodes to reconnect", func() bool { return allConnected(nodes) })
		nodes[0].put("late?w=all", large)
		wantFormat("after a large write", "2")

		nodes[0].stop()
		nodes[0].cfg.NoBlobFiles = true
		env.restart(nodes, 0)
		env.await("n1 to reconnect", func() bool { return allConnected(nodes) })
		wantFormat("after a start without blob files", "1")
		if o := nodes[0].localObject("late"); len(o.Siblings) != 1 || string(o.Siblings[0].Value) != large {
			t.Errorf("the object has %d siblings with %d bytes", len(o.Siblings), o.ValueBytes())
		}
	})
}
