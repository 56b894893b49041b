package node_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

// macOS and file managers leave such files in a copy of a directory.
func TestForeignFilesAreNoDataLoss(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].Put("k", "v")
		nodes[0].Stop()

		dir := filepath.Join(nodes[0].Config.DataDir, "objects")
		for _, name := range []string{"._00001.mem", "00001 copy.mem", "._000001.sst", "._000001.vlog", "._MANIFEST", ".DS_Store"} {
			nodetest.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(strings.Repeat("foreign ", 512)), 0o600))
		}
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)

		nodetest.WantNoLoss(t, nodes...)
		nodes[0].Get("k", "v")
		_, err := os.Stat(filepath.Join(dir, "damaged", "._00001.mem"))
		nodetest.Must(t, err)
	})
}
