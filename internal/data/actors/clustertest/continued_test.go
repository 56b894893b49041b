package clustertest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/data/actors"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/vclock"
)

// The web console finds the coordinator of a write by the run of its dot.
func TestStatusNamesTheContinuedRun(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2, nodetest.TwoPartitions)
		env.AwaitSettled(nodes...)
		nodes[0].Stop()
		start(env, nodes, 0, continues)
		awaitConnected(env, nodes)

		addSibling(nodes[0])
		run := nodes[0].LocalObject("k").Siblings[0].Dot.Actor.Run
		status := nodes[0].Want(http.StatusOK, "GET", "/cluster/nodes", "")
		nodetest.WantContains(t, status, fmt.Sprintf("%016x", run))
	})
}

// A process that has taken part in no reaping round knows that its own writes cannot have been
// reaped, however old their timestamps are.
func TestRevalidationKeepsNewWriteAfterACleanRestart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		nodes := env.StartCluster(2, nodetest.TwoPartitions, nodetest.FastReaping, clocks.Attach)
		env.AwaitSettled(nodes...)
		nodes[0].Put("k", "old")
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")
		time.Sleep(nodetest.ReapWait)

		nodes[0].Stop()
		clocks.Set(-time.Hour, nodes...)
		start(env, nodes, 0, "the clock is behind")
		awaitConnected(env, nodes)

		nodes[1].Stop()
		addSibling(nodes[0])
		nodes[0].Recovery.MarkReverted(nil, true) // A corrupt block has this effect.
		env.Restart(nodes, 1)
		env.AwaitInSync(nodes)

		nodes[0].Get("k", "v")
	})
}

// setTicketActor replaces the last actor in the ticket of a stopped node.
func setTicketActor(m *nodetest.Node, last vclock.Actor) {
	t := m.Env.T
	dir, err := datadir.Open(m.Config.DataDir)
	nodetest.Must(t, err)
	ticket, err := datadir.LoadJSON[map[string]json.RawMessage](dir, actors.File)
	nodetest.Must(t, err)

	ticket["run"] = fmt.Append(nil, last.Run)
	ticket["epoch"] = fmt.Append(nil, last.Epoch)
	nodetest.Must(t, datadir.SaveJSON(dir, actors.File, ticket))
	nodetest.Must(t, dir.Close())
}

// The first node is restored with its memory and restarted, while the only member that can prove
// the rollback is down.
func TestLateProofOfRollbackRetiresContinuedActors(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		env.AwaitSettled(nodes...)
		addSibling(nodes[0])
		env.AwaitReplicasEqual(nodes, []string{"k"})
		actor := nodes[0].LocalObject("k").Siblings[0].Dot.Actor

		nodes[1].Stop()
		dir := nodes[0].Config.DataDir
		nodetest.CopyDir(t, dir, dir+"-then")
		nodes[0].Put("k", "forgotten")
		time.Sleep(3 * time.Second) // The third node learns the commit number.
		nodes[2].Stop()
		nodes[0].Stop()

		// A test cannot restore memory, so it gives the ticket the actor that the memory would hold.
		nodetest.Must(t, os.RemoveAll(dir))
		nodetest.Must(t, os.Rename(dir+"-then", dir))
		env.Restart(nodes, 1)
		start(env, nodes, 0, noTicket)
		env.AwaitUp(nodes[:2]...)
		time.Sleep(10 * time.Second)
		nodes[0].Stop()
		setTicketActor(nodes[0], actor)
		start(env, nodes, 0, continues)

		nodetest.PauseRepair(nodes[:2], true)
		env.Restart(nodes, 2)
		nodetest.PauseRepair(nodes, true)
		env.Await("the proof of the rollback", func() bool {
			return strings.Contains(env.Logs.String(), "because it is an old copy")
		})

		addSibling(nodes[0])
		for _, s := range nodes[0].LocalObject("k").Siblings {
			isReused := s.Dot == vclock.Dot{Actor: actor, Counter: 2} && string(s.Value) != "forgotten"
			if isReused {
				t.Errorf("after the proof of its rollback, the node has reused the dot %v", s.Dot)
			}
		}
	})
}

func TestUnresponsiveMemberDoesNotHideOtherKeepers(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		env.AwaitSettled(nodes...)
		firstKeeper := nodes[1]
		if nodes[0].RingIndexOf(nodes[2]) < nodes[0].RingIndexOf(nodes[1]) {
			firstKeeper = nodes[2]
		}

		env.Net.Partition([]string{nodes[0].Host()}, []string{firstKeeper.Host()})
		nodes[0].Stop()
		env.Net.HealAll()
		start(env, nodes, 0, continues)
	})
}
