package node_test

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// contentsOf returns the contents of all files below dir, except for the lock file, which has a process id.
func contentsOf(t *testing.T, dir string) map[string]string {
	contents := map[string]string{}
	nodetest.Must(t, filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() || e.Name() == "LOCK" {
			return err
		}
		data, err := os.ReadFile(path)
		contents[path] = string(data)
		return err
	}))
	return contents
}

func TestNewerFormatIsRefusedBeforeAnyChange(t *testing.T) {
	for _, name := range []string{"cartwheel.json", "ring.json", "store.json"} { // The last has a copy of the ring.
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				m := env.StartCluster(1, nodetest.TwoPartitions)[0]
				m.Put("k", "v")
				m.Stop()
				dir := m.Config.DataDir
				path := filepath.Join(dir, name)
				newer := regexp.MustCompile(`"format":\d+`).ReplaceAllString(contentsOf(t, dir)[path], `"format":99`)
				nodetest.Must(t, os.Remove(path)) // The new file must not keep the old checksum.
				nodetest.Must(t, os.WriteFile(path, []byte(newer), 0o600))
				before := contentsOf(t, dir)
				n, err := node.New(m.Config)
				if err == nil {
					nodetest.Must(t, n.Close())
				}
				nodetest.WantErrorWith(t, err, "format 99")
				if !maps.Equal(before, contentsOf(t, dir)) {
					t.Errorf("the node changed its directory before it refused to start: %v", err)
				}
			})
		})
	}
}
