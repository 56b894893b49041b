package clustertest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// wantSiblingsKept fails the test unless two writes without a context become siblings at every node, or at none.
func wantSiblingsKept(nodes []*nodetest.Node, key string, isKept bool) {
	status := 200
	if isKept {
		status = 300
	}
	for i, m := range nodes {
		name := fmt.Sprint(key, i)
		m.Put(name, "milk")
		m.Put(name, "eggs")
		m.Want(status, "GET", "/buckets/b/keys/"+name, "")
	}
}

func restartWithDefault(env *nodetest.Env, nodes []*nodetest.Node, i int, allowMult bool) {
	nodes[i].Stop()
	nodes[i].Config.NoDefaultSiblings = !allowMult
	env.Restart(nodes, i)
	env.AwaitUp(nodes...)
	time.Sleep(time.Minute) // A wrong choice would spread meanwhile.
}

func TestFoundersThatDifferKeepSiblings(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.NoDefaultSiblings = c.Name != "n2" })
		wantSiblingsKept(nodes, "k", true)
	})
}

func TestDefaultAllowMultChangesOnlyWithAllMembers(t *testing.T) {
	for _, initial := range []bool{true, false} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(3, func(c *node.Config) { c.NoDefaultSiblings = !initial })
			wantSiblingsKept(nodes, "first", initial)

			restartWithDefault(env, nodes, 0, !initial)
			restartWithDefault(env, nodes, 1, !initial)
			wantSiblingsKept(nodes, "most", initial)

			nodes[2].Stop()
			env.AwaitDown(nodes[:2], nodes[2])
			wantSiblingsKept(nodes[:2], "up", initial)

			nodes[2].Config.NoDefaultSiblings = initial
			env.Restart(nodes, 2)
			env.Await("the new default", func() bool {
				return !slices.ContainsFunc(nodes, func(m *nodetest.Node) bool { return m.Props.Set().DefaultAllowMult() == initial })
			})
			env.AwaitUp(nodes...)
			wantSiblingsKept(nodes, "last", !initial)
		})
	}
}

func TestJoinerAdoptsTheDefaultAllowMult(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.NoDefaultSiblings = true })
		nodes = append(nodes, env.StartJoiner("n4", 4))
		env.AwaitSettled(nodes...)
		wantSiblingsKept(nodes, "k", false)
	})
}

func TestBackupWithSiblingsIsNotRestoredIntoAClusterThatDiscardsThem(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		source := env.StartCluster(1)
		wantSiblingsKept(source, "k", true)
		dir, _ := source[0].BackUp("backup", "")
		source[0].Stop()

		cfg := env.Config("other", 2, 1)
		cfg.NoDefaultSiblings = true
		target := []*nodetest.Node{env.Start(cfg)}
		env.AwaitInSync(target)
		err := target[0].BackupJob().Restore(t.Context(), dir)
		nodetest.WantErrorWith(t, err, "--default-allow-mult=true")
		target[0].Want(404, "GET", "/buckets/b/keys/k0", "")

		restartWithDefault(env, target, 0, true)
		target[0].RestoreFrom(dir, backup.Options{}, "")
		target[0].Want(300, "GET", "/buckets/b/keys/k0", "")
	})
}
