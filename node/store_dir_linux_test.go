package node_test

import (
	"errors"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// Like a late mount, two renames put another node's files at the path of a running node.
func TestNodeWritesOnlyIntoItsOpenDirectory(t *testing.T) {
	for name, part := range map[string]string{"parent": ".", "data directory": "data", "store": "data/objects"} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				startIn := func(parent string) *nodetest.Node {
					return env.StartCluster(1, nodetest.TwoPartitions, nodetest.RealDisk, func(c *node.Config) {
						c.DataDir = filepath.Join(env.Dir, parent, "data")
					})[0]
				}
				startIn("volume").Stop()
				m := startIn("mount")

				volume := filepath.Join(env.Dir, "volume", part)
				path := filepath.Join(env.Dir, "mount", part)
				hidden := filepath.Join(env.Dir, "hidden")
				before := fileContents(t, volume)
				nodetest.Must(t, errors.Join(os.Rename(path, hidden), os.Rename(volume, path)))

				// The node writes a blob file and a metadata file before its next check.
				large := strings.Repeat("v", 100<<10)
				m.Put("k", large)
				m.SetProps(http.StatusNoContent, "b", `{"r":1}`)

				select {
				case <-m.Exited:
				case <-time.After(time.Minute):
					t.Fatal("the node keeps running")
				}
				nodetest.WantErrorWith(t, m.Err, "was mounted, moved or deleted")
				nodetest.WantErrorWith(t, m.Err, path)
				m.Err = nil
				if !maps.Equal(before, fileContents(t, path)) {
					t.Fatal("the node has changed the other directory")
				}

				nodetest.Must(t, errors.Join(os.Rename(path, volume), os.Rename(hidden, path)))
				m = startIn("mount")
				m.Get("k", large)
				nodetest.WantNoLoss(t, m)
			})
		})
	}
}
