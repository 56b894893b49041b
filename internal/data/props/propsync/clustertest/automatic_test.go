package clustertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
	"cartwheel/internal/model/crdt"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/paxos"
)

const (
	builtInCounter  = "/types/counters/buckets/b/datatypes/k"
	builtInRegister = "/types/consistent/buckets/b/keys/k"
)

// turnOffAutomaticTypes makes the nodes behave like an upgraded cluster.
func turnOffAutomaticTypes(t *testing.T, nodes []*nodetest.Node) {
	for _, m := range nodes {
		nodetest.Must(t, m.Props.Merge(props.FlagOlderMember.Delta()))
	}
}

// isolateLast cuts the last of three nodes off from the others, and waits until gossip has noticed.
func isolateLast(env *nodetest.Env, nodes []*nodetest.Node) {
	env.CutApart(nodes[:2], nodes[2:])
}

// restorePlainType restores the properties of a backup in which a built-in name belongs to a type with plain values.
func restorePlainType(t *testing.T, m *nodetest.Node, name string) error {
	document := fmt.Appendf(nil, `{"version":1,"buckets":[{"type":%q,"bucket":"","props":[{"name":"active","time":1,"node":"old","value":true}]}]}`, name)
	_, _, err := propsync.BackupProperties{Service: m.PropSync}.Restore(t.Context(), document, backup.Options{})
	return err
}

func TestBuiltInTypesWorkWithAMemberDown(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		nodes[2].Stop()
		m := nodes[0]
		// Reads and invalid changes create nothing.
		m.Want(404, "GET", builtInRegister, "")
		nodetest.WantContains(t, m.Want(200, "GET", "/types/maps/buckets/b/props", ""), `"datatype":"map"`)
		nodetest.WantContains(t, m.Want(200, "GET", "/types/maps/buckets/b/keys?keys=true", ""), `"keys":[]`)
		m.Want(400, "PUT", "/types/maps/buckets/b/props", `{"props":{"allow_mult":false}}`, nodetest.AsJSON...)
		m.Want(404, "GET", "/types/maps/props", "")
		nodetest.WantContains(t, m.Want(200, "GET", "/types", ""), `["default"]`)

		m.Want(204, "POST", builtInCounter, "1", nodetest.AsJSON...)
		m.SetType(204, "sets", `{"datatype":"set","r":1}`)
		m.Want(204, "PUT", "/types/maps/buckets/b/props", `{"props":{"r":1}}`, nodetest.AsJSON...)
		m.Want(204, "PUT", builtInRegister, "17", nodetest.AsJSON...)

		env.Restart(nodes, 2)
		env.AwaitSettled(nodes...)
		nodetest.WantContains(t, nodes[2].Want(200, "GET", builtInRegister, ""), "17")
		wantDataType(t, nodes, "maps", crdt.Map)
		nodetest.WantNoLoss(t, nodes...)
		if strings.Contains(env.Logs.String(), "old copy") {
			t.Error("the member that was down took its data for an old copy")
		}
	})
}

func TestBuiltInTypesDuringAPartition(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		isolateLast(env, nodes)
		nodetest.WantErrorWith(t, restorePlainType(t, nodes[0], "counters"), "only while all members are up")
		nodes[0].Want(204, "POST", builtInCounter, "1", nodetest.AsJSON...)
		nodes[2].Want(204, "POST", builtInCounter+"?w=1", "2", nodetest.AsJSON...)
		nodes[0].Want(204, "PUT", builtInRegister, "17", nodetest.AsJSON...)
		nodes[2].Want(503, "GET", builtInRegister, "")
		nodes[2].Want(503, "PUT", builtInRegister, "18", nodetest.AsJSON...)
		env.Net.HealAll()
		env.AwaitSettled(nodes...)
		nodetest.WantContains(t, nodes[1].Want(200, "GET", builtInCounter+"?r=all", ""), `"value":3`)
		nodetest.WantContains(t, nodes[2].Want(200, "GET", builtInRegister, ""), "17")
	})
}

func TestBuiltInNamesKeepTheirMeaning(t *testing.T) {
	for _, isUpgraded := range []bool{false, true} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(3, nodetest.TwoPartitions)
			if isUpgraded {
				turnOffAutomaticTypes(t, nodes)
			}

			m := nodes[0]
			m.SetType(400, "maps", `{"datatype":"counter"}`)
			m.SetType(400, "maps", `{"consistent":true}`)
			m.SetType(400, "maps", `{"allow_mult":false}`)
			m.SetType(400, "consistent", `{"consistent":false}`)
			m.SetType(400, "consistent", `{"datatype":"set"}`)
			m.Want(400, "PUT", "/v1/types/consistent/props", `{"w":1}`)
			nodetest.WantContains(t, m.Want(200, "GET", "/types", ""), `["default"]`)

			for _, typ := range []struct{ name, props, kind, property string }{
				{"sets", `{}`, `"datatype":"set"`, `"active":true`},
				{"maps", `{"n_val":2}`, `"datatype":"map"`, `"n_val":2`},
				{"hlls", `{"hll_precision":16}`, `"datatype":"hll"`, `"hll_precision":16`},
				{"consistent", `{"max_value_bytes":2000000}`, `"consistent":true`, `"max_value_bytes":2000000`},
			} {
				m.Want(204, "PUT", "/v1/types/"+typ.name+"/props", typ.props)
				shown := nodes[1].Want(200, "GET", "/types/"+typ.name+"/props", "")
				nodetest.WantContains(t, shown, typ.kind)
				nodetest.WantContains(t, shown, typ.property)
			}
		})
	}
}

func TestStoredTypeWithABuiltInNameStaysPlain(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		for _, typ := range []string{"sets", "consistent"} {
			nodetest.Must(t, restorePlainType(t, m, typ))
			m.SetType(204, typ, `{"allow_mult":false}`)
			m.Want(204, "PUT", "/types/"+typ+"/buckets/b/keys/k", "plain", nodetest.AsText...)
			if p := m.Props.Set().Bucket(typ, "b"); p.Consistent || p.DataType != crdt.None || p.AllowMult {
				t.Errorf("the type %s has the properties %+v", typ, p)
			}
		}
	})
}

func TestClaimOutlastsAPartitionAndARestart(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		afterCalls(nodes[0], cluster.KindReserveType, func(member string) error {
			if member == nodes[2].Self().UUID {
				env.Net.Partition([]string{nodes[0].Host(), nodes[1].Host()}, []string{nodes[2].Host()})
			}
			return nil
		})
		nodetest.Must(t, restorePlainType(t, nodes[0], "counters"))
		nodes[2].Stop()
		env.Restart(nodes, 2)
		time.Sleep(30 * time.Second)
		if err := nodes[2].PropSync.CreateBuiltInType(t.Context(), "counters"); !errors.Is(err, props.ErrCannotCreate) {
			t.Errorf("the member that has missed the plain type responded with %v", err)
		}
	})
}

func TestClaimLosesAgainstAnEarlierUse(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		storeTypeLocally(nodes[2], "sets", `{"datatype":"set"}`)
		nodetest.WantErrorWith(t, restorePlainType(t, nodes[0], "sets"), "no data type in the backup")
		nodetest.Must(t, nodes[2].Props.Merge(props.FlagConsistentProposed.Delta()))
		nodetest.WantErrorWith(t, restorePlainType(t, nodes[0], "consistent"), "already used the built-in type")
	})
}

func TestConcurrentFirstWritesAfterAJoin(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		nodes = append(nodes, env.StartJoiner("n4", 4))
		env.AwaitSettled(nodes...)
		time.Sleep(10 * time.Second) // The members announce the new ring.
		nodes[0].Stop()
		var requests sync.WaitGroup
		for _, m := range nodes[1:] {
			requests.Go(func() { m.Want(204, "PUT", builtInRegister+m.Host(), "1", nodetest.AsJSON...) })
		}
		requests.Wait()
	})
}

func TestUpgradedClusterNeedsAllMembersForBuiltInTypes(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		turnOffAutomaticTypes(t, nodes)
		isolateLast(env, nodes)
		nodes[0].Want(503, "POST", builtInCounter, "1", nodetest.AsJSON...)
		nodes[0].Want(503, "PUT", builtInRegister, "1", nodetest.AsJSON...)
		nodes[0].SetType(503, "sets", `{}`)
	})
}

// The proposer may already serve the type when the other voters have only accepted its ring.
func TestReadLearnsAConsistentTypeThatWasOnlyAccepted(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		doc := nodes[0].Bootstrapper.Chain().Document()
		next, err := doc.OpenBuiltInType()
		nodetest.Must(t, err)
		value, err := next.Encode()
		nodetest.Must(t, err)
		accept, err := json.Marshal(map[string]any{"Version": doc.Version, "Parent": doc.Hash(), "Ballot": paxos.Ballot{}.Next(), "Value": value})
		nodetest.Must(t, err)
		for _, voter := range nodes[1:] {
			_, err := nodes[0].Peers.Call(t.Context(), voter.Self().UUID, cluster.KindBallot, accept)
			nodetest.Must(t, err)
		}
		nodes[0].Want(404, "GET", builtInRegister, "")
		if !nodes[0].Props.Set().HasType("consistent") {
			t.Error("the node reported a missing key without knowing the type")
		}
	})
}

func TestDeclaringAnIndexCreatesTheBuiltInType(t *testing.T) {
	for _, scope := range []client.IndexScope{client.TypeScope("consistent"), client.BucketScope(client.Bucket{Type: "consistent", Name: "b"})} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			m := env.StartCluster(1, nodetest.TwoPartitions)[0]
			c, err := client.New(client.Config{Endpoints: []string{"http://" + m.Config.HTTP}, HTTPClient: env.HTTP})
			nodetest.Must(t, err)
			defer c.Close()
			nodetest.WantErrorWith(t, c.DeclareIndex(t.Context(), client.TypeScope("other"), "email_bin", "/email"), "Unknown bucket type")
			nodetest.Must(t, c.DeclareIndex(t.Context(), scope, "email_bin", "/email"))
			shown := m.Want(200, "GET", "/types/consistent/buckets/b/props", "")
			nodetest.WantContains(t, shown, `"consistent":true`)
			nodetest.WantContains(t, shown, `"email_bin"`)
		})
	}
}
