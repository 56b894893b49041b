package clustertest

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
)

const alarm = "has seen commits of this node"

// startOwners starts three nodes with a consistent type.
func startOwners(env *nodetest.Env, change ...func(*node.Config)) []*nodetest.Node {
	nodes := env.StartCluster(3, append(change, nodetest.TwoPartitions)...)
	env.AwaitSettled(nodes...)
	nodes[0].SetType(http.StatusNoContent, "names", `{"consistent":true}`)
	env.AwaitSettled(nodes...)
	return nodes
}

func claim(m *nodetest.Node, status int) {
	m.Env.T.Helper()
	m.Want(status, "PUT", "/types/names/buckets/b/keys/k", "v", "If-None-Match", "*", "Content-Type", "text/plain")
}

// snapshot copies the directory of a running node. restore stops the node, and puts the copy back.
func snapshot(m *nodetest.Node) (restore func()) {
	t, dir := m.Env.T, m.Config.DataDir
	synctest.Wait()
	nodetest.CopyDir(t, dir, dir+"-copy")
	return func() {
		m.StopAbruptly()
		nodetest.Must(t, os.RemoveAll(dir))
		nodetest.Must(t, os.Rename(dir+"-copy", dir))
	}
}

// loseClaim leaves a claim only on nodes[1]. The other two nodes are stopped, and nodes[0] has forgotten its vote.
func loseClaim(nodes []*nodetest.Node) {
	nodes[2].Stop()
	restore := snapshot(nodes[0])
	claim(nodes[0], http.StatusNoContent)
	time.Sleep(150 * time.Millisecond)
	restore()
}

func restart(env *nodetest.Env, nodes []*nodetest.Node, indices ...int) {
	for _, i := range indices {
		env.Restart(nodes, i)
		env.Await("the node to start", func() bool { return nodes[i].View() != nil })
	}
}

func TestRestoredNodeDoesNotVote(t *testing.T) {
	for name, c := range map[string]struct {
		durability storage.Durability
		swap       bool // One of the two voters is the proposer, so restore each of them once.
		starts     []int
	}{
		"the witness starts first": {starts: []int{1, 0}},
		"the other voter":          {swap: true, starts: []int{1, 0}},
		"the witness starts later": {starts: []int{0, 1}},
		"durability os":            {durability: storage.OS, starts: []int{0}},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startOwners(env, func(cfg *node.Config) { cfg.Durability = c.durability })
				order := nodetest.PreferenceIndices(nodes, ring.Key{Type: "names", Bucket: "b", Key: "k"})
				if c.swap {
					order[0], order[1] = order[1], order[0]
				}
				nodes = []*nodetest.Node{nodes[order[0]], nodes[order[1]], nodes[order[2]]}
				loseClaim(nodes)
				nodes[1].Stop()
				restart(env, nodes, c.starts...)
				if !nodes[0].Recovery.MayHaveLostData(0) {
					t.Error("the restored node may vote")
				}
				nodes[1].Stop()
				restart(env, nodes, 2)
				claim(nodes[2], http.StatusServiceUnavailable)
				restart(env, nodes, 1)
				env.AwaitSettled(nodes...)
				claim(nodes[0], http.StatusPreconditionFailed)

				nodes[0].Stop() // The witness still has its proof, which must not count twice.
				restart(env, nodes, 0)
				nodetest.WantNoLoss(t, nodes...)
			})
		})
	}
}

func TestLateDetectionIsReported(t *testing.T) {
	for name, c := range map[string]struct{ restartsAgain, lacksStart bool }{
		"same process":               {},
		"second restart":             {restartsAgain: true},
		"snapshot of a stopped node": {restartsAgain: true, lacksStart: true},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startOwners(env)
				if c.lacksStart {
					nodes[2].Stop()
					nodes[0].Stop()
					dir := nodes[0].Config.DataDir
					nodetest.CopyDir(t, dir, dir+"-stopped")
					restart(env, nodes, 0)
					env.AwaitMetadata(nodes[:2])
					nodes[0].Stop()
					nodes[0].Config.DataDir = dir + "-stopped"
				} else {
					loseClaim(nodes)
				}
				env.Net.Partition([]string{nodes[1].Host()}, []string{nodes[0].Host(), nodes[2].Host()})
				restart(env, nodes, 0, 2)
				env.AwaitUp(nodes[0], nodes[2])
				claim(nodes[0], http.StatusNoContent)
				if c.restartsAgain {
					nodes[0].Stop()
					restart(env, nodes, 0)
				}
				env.Net.HealAll()
				env.Await("the report", func() bool { return len(nodes[2].DataLoss()) > 0 })
				env.AwaitSettled(nodes...)
				nodes[2].WantLoss("may have been granted twice")
			})
		})
	}
}

func TestCrashedWitnessRemembersOrdinaryWrites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2, nodetest.TwoPartitions)
		restore := snapshot(nodes[0])
		nodes[0].Put("k", "v") // a single commit
		time.Sleep(7 * time.Second)
		restore()
		snapshot(nodes[1])()
		restart(env, nodes, 1, 0)
		if n := strings.Count(env.Logs.String(), alarm); n != 1 {
			t.Errorf("there are %d alarms, want 1", n)
		}
	})
}

func TestCrashedNodeVotesWithoutItsWitness(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startOwners(env)
		claim(nodes[0], http.StatusNoContent)
		time.Sleep(2 * time.Second)
		nodes[1].Stop()
		snapshot(nodes[0])()
		restart(env, nodes, 0)
		env.AwaitUp(nodes[0], nodes[2])
		claim(nodes[0], http.StatusPreconditionFailed)
		restart(env, nodes, 1)
		if strings.Contains(env.Logs.String(), alarm) {
			t.Error("a crash was mistaken for a restored snapshot")
		}
	})
}

// Another check starts the recovery before the witness can prove that an earlier process ran on the snapshot.
func TestStaleVotesAreReportedAfterRecoveryHasStarted(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startOwners(env)
		loseClaim(nodes)
		nodes[1].Stop()
		restart(env, nodes, 0, 2)
		env.AwaitUp(nodes[0], nodes[2])
		claim(nodes[0], http.StatusNoContent)
		nodes[0].Stop()
		nodetest.Must(t, os.RemoveAll(filepath.Join(nodes[0].Config.DataDir, "objects")))
		restart(env, nodes, 0, 1)
		env.AwaitSettled(nodes...)
		nodes[0].WantLoss("may have been granted twice")

		nodes[0].Stop()
		restart(env, nodes, 0)
		hasKeys := func(i dataloss.Incident) bool { return len(i.Keys) > 0 } // The two claims may have the same ballot.
		if reports := slices.DeleteFunc(slices.Clone(nodes[0].DataLoss()), hasKeys); len(reports) != 1 {
			t.Errorf("the reports are %v, want only one", reports)
		}
	})
}

func TestFailedStartOnSnapshotIsNotReported(t *testing.T) {
	for name, lacksStart := range map[string]bool{"lacks a commit": false, "lacks a start": true} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := startOwners(env)
				restore := snapshot(nodes[0])
				claim(nodes[0], http.StatusNoContent)
				time.Sleep(2 * time.Second)
				if lacksStart {
					nodes[0].Stop()
					restart(env, nodes, 0)
					env.AwaitMetadata(nodes)
					nodes[0].Stop()
				}
				restore()
				failed, err := node.New(nodes[0].Config) // It opens the store, but never serves.
				nodetest.Must(t, err)
				nodetest.Must(t, failed.Close())
				restart(env, nodes, 0)
				if !nodes[0].Recovery.MayHaveLostData(0) {
					t.Error("the restored node may vote")
				}
				env.AwaitSettled(nodes...)
				if reports := nodes[0].DataLoss(); len(reports) > 0 {
					t.Errorf("the node never voted, but reports %v", reports)
				}
			})
		})
	}
}
