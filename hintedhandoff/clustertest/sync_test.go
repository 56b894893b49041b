// Package clustertest tests hinted handoff between complete nodes.
package clustertest

import (
	"errors"
	"path/filepath"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/storage/storagetest"
)

func TestMain(m *testing.M) { storagetest.MainOnDisk(m) }

// The hint may be the only durable copy of a write, so even an owner with durability=os must sync.
func TestOwnerSyncsAHintBeforeItIsDeleted(t *testing.T) {
	disk := t.TempDir()
	if err := storagetest.CheckSupport(disk); errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}

	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		env.Dir = disk
		nodes := env.StartCluster(2, func(c *node.Config) {
			c.N = 1
			c.Durability = storage.OS
		})
		nodes = env.InPreferenceOrder(nodes, "b", "k")
		owner := nodes[0]
		fallback := nodes[1]

		fallback.StoreHint(owner, ring.Key{Bucket: "b", Key: "k"}, nodetest.NewObject(7, 1, false))
		env.Await("the hint to be deleted", func() bool { return len(fallback.Store.Hints()) == 0 })

		owner.WantRecord("k", "its hint has been deleted")
		unsynced, err := storagetest.Unsynced(filepath.Join(owner.Config.DataDir, "objects"))
		if err != nil || unsynced > 0 {
			t.Errorf("the owner has %d bytes that are not synced (%v)", unsynced, err)
		}
	})
}
