package clustertest

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/data/actors"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
)

const (
	continues   = "continuing the previous actor ids"
	noTicket    = "the previous process crashed"
	noToken     = "no other member could confirm"
	notRedeemed = "the member that confirmed the shutdown"
)

// start starts the stopped node i, and checks the decision in its log.
func start(env *nodetest.Env, nodes []*nodetest.Node, i int, want string) {
	env.T.Helper()
	before := len(env.Logs.String())
	env.Restart(nodes, i)
	env.Await("the node to be ready", func() bool { return nodes[i].Ready() == nil })

	if log := env.Logs.String()[before:]; !strings.Contains(log, want) {
		env.T.Errorf("the start of %s has not logged %q", nodes[i].Config.Name, want)
	}
}

func awaitConnected(env *nodetest.Env, nodes []*nodetest.Node) {
	env.Await("the nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
}

// addSibling writes the key k without a context.
func addSibling(m *nodetest.Node) {
	m.Env.T.Helper()
	m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?w=1&dw=1", "v", "Content-Type", "text/plain")
}

func countActors(m *nodetest.Node) int { return len(m.LocalObject("k").Clock.Unmarked()) }

func TestRollingRestartsAddNoActors(t *testing.T) {
	const counter = "/v1/types/counters/buckets/b/datatypes/c"
	const rounds = 3

	for size, durability := range map[int]storage.Durability{2: storage.OS, 3: storage.Fsync} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(size, nodetest.TwoPartitions, func(c *node.Config) {
					c.N = size
					c.Durability = durability
				})
				env.AwaitSettled(nodes...)

				for restart := range rounds * size {
					i := restart % size
					nodes[i].Stop()
					start(env, nodes, i, continues)
					awaitConnected(env, nodes)

					addSibling(nodes[i])
					nodes[i].Want(http.StatusNoContent, "POST", counter+"?w=all", "1", "Content-Type", "application/json")
				}

				env.AwaitReplicasEqual(nodes, []string{"k"})
				if got := countActors(nodes[0]); got != size {
					t.Errorf("the key has %d actors, want %d", got, size)
				}
				if got := len(nodes[0].LocalObject("k").Siblings); got != rounds*size {
					t.Errorf("the key has %d of its %d values", got, rounds*size)
				}
				total := nodes[0].Want(http.StatusOK, "GET", counter+"?pr=all", "")
				nodetest.WantContains(t, total, fmt.Sprintf(`"value":%d`, rounds*size))
			})
		})
	}
}

func TestWholeZoneCanRestartTogether(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"a", "b"})
		for _, zone := range [][]int{{0, 1, 2}, {3, 4, 5}} {
			for _, i := range zone {
				nodes[i].Stop()
			}
			for _, i := range zone {
				start(env, nodes, i, continues)
			}
			awaitConnected(env, nodes)
		}
	})
}

func TestDoubtMeansNewActors(t *testing.T) {
	// Each event leaves the first node stopped. The second node is its keeper.
	for name, test := range map[string]struct {
		event func(env *nodetest.Env, nodes []*nodetest.Node)
		want  string
	}{
		"corrupt ticket": {func(env *nodetest.Env, nodes []*nodetest.Node) {
			nodes[0].Stop()
			nodetest.Must(env.T, os.WriteFile(filepath.Join(nodes[0].Config.DataDir, actors.File), []byte("x"), 0o600))
		}, noTicket},

		"failed start": {func(env *nodetest.Env, nodes []*nodetest.Node) {
			nodes[0].Stop()
			cfg := nodes[0].Config
			cfg.Storage.Progress = func(storage.OpenProgress) error { return os.ErrClosed }
			_, err := node.New(cfg)
			nodetest.WantErrorWith(env.T, err, os.ErrClosed.Error())
		}, noTicket},

		"isolated at the shutdown": {func(env *nodetest.Env, nodes []*nodetest.Node) {
			env.Net.Partition([]string{nodes[0].Host()}, []string{nodes[1].Host()})
			nodes[0].Stop()
			env.Net.HealAll()
		}, noToken},

		"unreachable keeper": {func(env *nodetest.Env, nodes []*nodetest.Node) {
			nodes[0].Stop()
			env.Net.Partition([]string{nodes[0].Host()}, []string{nodes[1].Host()})
		}, notRedeemed},

		"restarted keeper": {func(env *nodetest.Env, nodes []*nodetest.Node) {
			nodes[0].Stop()
			nodes[1].Stop()
			start(env, nodes, 1, noToken)
		}, notRedeemed},

		"rolled-back keeper": {func(_ *nodetest.Env, nodes []*nodetest.Node) {
			nodes[0].Stop()
			nodes[1].CorruptionObserver().StoreCorrupt("")
		}, notRedeemed},

		"detected rollback": {func(_ *nodetest.Env, nodes []*nodetest.Node) {
			nodes[0].CorruptionObserver().StoreCorrupt("")
			nodes[0].Stop()
		}, "detected a rollback"},

		"old store": {func(env *nodetest.Env, nodes []*nodetest.Node) {
			rollBack := env.Snapshot(nodes, 0)
			addSibling(nodes[0])
			nodes[0].Stop()
			rollBack("objects")
		}, "the store is not at the commit"},

		"old directory": {func(env *nodetest.Env, nodes []*nodetest.Node) {
			rollBack := env.Snapshot(nodes, 0)
			addSibling(nodes[0])
			env.AwaitSettled(nodes...)
			nodes[0].Stop()
			rollBack("")
		}, "some partitions are recovering"},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(2, nodetest.TwoPartitions)
				env.AwaitSettled(nodes...)
				addSibling(nodes[0])
				env.AwaitReplicasEqual(nodes, []string{"k"})

				test.event(env, nodes)
				start(env, nodes, 0, test.want)
				env.Net.HealAll()
				awaitConnected(env, nodes)
				env.AwaitSettled(nodes...)

				addSibling(nodes[0])
				if got := countActors(nodes[0]); got != 2 {
					t.Errorf("the key has %d actors, want 2", got)
				}
			})
		})
	}
}
