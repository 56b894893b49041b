package clustertest

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/backup/archive"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func onePartition(c *node.Config) { c.Partitions = 1 }

// storeTombstone stores a tombstone that supersedes the value which backupOf has for a key.
func storeTombstone(env *nodetest.Env, key string, nodes ...*nodetest.Node) {
	saved := vclock.Record{}.Put(vclock.Write{}, vclock.NewActors(1))
	deleted := saved.Put(vclock.Write{Context: saved.Object.Context(), Deleted: true, Time: 2}, vclock.NewActors(2))
	env.StoreObject(ring.Key{Bucket: "b", Key: key}, deleted.Object, nodes...)
}

// failFetches makes the restores of m fail to read each of the owners, after that owner's first successes.
func failFetches(m *nodetest.Node, successes int64, owners ...*nodetest.Node) {
	fetches := map[string]*atomic.Int64{}
	for _, owner := range owners {
		fetches[owner.Self().UUID] = new(atomic.Int64)
	}

	m.ReconfigureBackups(func(cfg *backup.Config) {
		call := cfg.Call
		cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
			count, mayFail := fetches[member]
			if mayFail && kind == cluster.KindRestoreFetch && count.Add(1) > successes {
				return nil, errors.New("the disk has failed")
			}
			return call(ctx, member, kind, payload)
		}
	})
}

// The page needs three fetches. Its last key was deleted, and the first node has missed that delete.
func TestRestoreTakesNoUnreadOwnerForEmpty(t *testing.T) {
	const keys = 2*archive.MaxEntries + 1
	page, deleted := backupOf(t, keys).String(), numberedName(keys-1)

	for successes := range int64(2) {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(3, onePartition)
			env.AwaitInSync(nodes)
			nodetest.PauseRepair(nodes, true)
			storeTombstone(env, deleted, nodes[1:]...)

			m := nodes[0]
			failFetches(m, successes, nodes[1:]...)
			nodetest.WantContains(t, m.Want(http.StatusServiceUnavailable, "POST", "/restore?fast=true", page), "too few owners")
			if !m.LocalObject(deleted).Missing() {
				t.Error("the failed restore has stored the deleted key")
			}

			m = nodes[1]
			failFetches(m, successes, nodes[2])
			nodetest.WantContains(t, m.Want(http.StatusOK, "POST", "/restore?fast=true", page), `"deleted":1,`)
			for _, owner := range nodes {
				if n := len(nodetest.MergedObjects(owner)); n < keys-1 {
					t.Errorf("%s has only %d records", owner.Config.Name, n)
				}
			}
		})
	}
}

// One owner has such large values that it responds for fewer keys than the other owners.
func TestRestoreWaitsForTheRestOfAShortResponse(t *testing.T) {
	const keys = 12
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2, onePartition)
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)

		large := vclock.Record{}.Put(vclock.Write{Value: []byte(strings.Repeat("v", 512<<10)), Time: 1}, vclock.NewActors(3))
		for i := range keys - 1 {
			env.StoreObject(ring.Key{Bucket: "b", Key: numberedName(i)}, large.Object, nodes[1])
		}
		storeTombstone(env, numberedName(keys-1), nodes[1])

		report := nodes[0].Want(http.StatusOK, "POST", "/restore?fast=true&dry_run=true", backupOf(t, keys).String())
		nodetest.WantContains(t, report, `"deleted":1,`)
	})
}
