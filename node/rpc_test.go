package node

import (
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/repair/reap"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// declaredKinds returns the message kinds that internal/cluster/kind.go declares, by name.
func declaredKinds(t *testing.T) map[string]cluster.Kind {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../internal/cluster/kind.go", nil, 0)
	must(t, err)
	kinds := map[string]cluster.Kind{}
	for _, decl := range file.Decls {
		consts, ok := decl.(*ast.GenDecl)
		if !ok || consts.Tok != token.CONST {
			continue
		}
		for _, spec := range consts.Specs {
			spec := spec.(*ast.ValueSpec)
			var number uint64
			if len(spec.Values) == 1 {
				if literal, ok := spec.Values[0].(*ast.BasicLit); ok {
					number, _ = strconv.ParseUint(literal.Value, 0, 8)
				}
			}
			if number == 0 {
				t.Fatalf("%s needs an explicit number from 1 to 255", spec.Names[0].Name)
			}
			kinds[spec.Names[0].Name] = cluster.Kind(number)
		}
	}
	if len(kinds) == 0 {
		t.Fatal("found no kinds in kind.go")
	}
	return kinds
}

func TestEveryKindHasAnEndpoint(t *testing.T) {
	kinds := declaredKinds(t)
	openKinds := []cluster.Kind{cluster.KindHello, cluster.KindForm, cluster.KindJoin, cluster.KindReplace}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n, err := New(env.config("n1", 1, 1))
		must(t, err)
		defer func() { must(t, n.Close()) }()
		names := map[cluster.Kind]string{}
		for name, kind := range kinds {
			if other := names[kind]; other != "" {
				t.Errorf("%s and %s have the same number", name, other)
			}
			names[kind] = name
			access, _, ok := n.endpoints.Lookup(kind)
			if !ok {
				t.Errorf("%s has no registered endpoint", name)
			}
			if open := access == rpc.Anyone || access == rpc.MembersOnceJoined; open != slices.Contains(openKinds, kind) {
				t.Errorf("%s: open to nodes outside the cluster: %t", name, open)
			}
		}
	})
}

func TestStaleStorePassesOnNoObjects(t *testing.T) {
	kinds := declaredKinds(t)
	// These kinds are checked whatever they declare, so that a changed declaration fails the test.
	serving := []cluster.Kind{cluster.KindKeys, cluster.KindFetch, cluster.KindHas}
	sending := []cluster.Kind{cluster.KindItems, cluster.KindBackupItems, cluster.KindMerge}
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, func(c *Config) { c.Partitions = 1 })
		nodes[0].put("k", "v")
		for _, m := range nodes {
			m.repair.reapEpochs.Promised(1)
			m.repair.reapEpochs.Hear(1)
		}
		makeStale := func(m *testNode) (release func()) {
			hold := m.repair.grace.Hold() // keeps revalidation from finishing
			m.repair.recovery.MarkReverted([]uint16{0}, false)
			return hold.Release
		}
		stale, current := nodes[0], nodes[1]
		defer makeStale(stale)()

		for name, kind := range kinds {
			var err error
			switch _, data, _ := stale.endpoints.Lookup(kind); {
			case data == rpc.ServesObjects || slices.Contains(serving, kind):
				_, err = current.peers.Call(t.Context(), stale.self.UUID, kind, nil)
			case kind == cluster.KindMerge:
				err = stale.sendMerge(current)
			case data == rpc.SendsObjects || slices.Contains(sending, kind):
				_, err = stale.peers.Call(t.Context(), current.self.UUID, kind, nil)
			default:
				continue
			}
			if err == nil || !strings.Contains(err.Error(), reap.ErrOutdated.Error()) {
				t.Errorf("%s: got %v, want a refusal because the store is stale", name, err)
			}
		}

		// The handlers that check single partitions refuse in their own formats. When every replica is
		// stale, none of the operations that use those handlers may succeed.
		defer makeStale(nodes[1])()
		defer makeStale(nodes[2])()
		current.want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k?r=1", "")
		current.want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys?keys=true", "")
		if err := current.backupJob().Backup(t.Context(), t.TempDir(), ""); err == nil {
			t.Error("a backup of stale replicas succeeded")
		}
	})
}

// sendMerge sends an object of partition 0 to another node's replica, as a coordinator does.
func (m *testNode) sendMerge(to *testNode) error {
	v, done := m.View(), make(chan error, 1)
	member, _ := v.Ring.Index(to.self.UUID)
	v.Replicas[member].Merge(quorum.Merge{
		Target:  quorum.Target{Name: ring.Key{Bucket: "b", Key: "k"}.Name(), N: 3, Ring: v.Ring.Version()},
		Encoded: newObject(1, 1, false).Append(nil), Budget: time.Second,
		Done: func(r quorum.WriteReply) { done <- r.Err },
	})
	return <-done
}
