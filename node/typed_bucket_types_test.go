package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/crdt"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
)

// sortedByUUID returns the nodes with the deciding member first.
func sortedByUUID(nodes []*testNode) []*testNode {
	return slices.SortedFunc(slices.Values(nodes), func(a, b *testNode) int { return cmp.Compare(a.self.UUID, b.self.UUID) })
}

// putType sends the properties of a type, and returns the response whichever status it has.
func (m *testNode) putType(typ, properties string) response {
	resp, err := m.request("PUT", "/types/"+typ+"/props", `{"props":`+properties+`}`, "Content-Type", "application/json")
	if err != nil {
		m.env.t.Errorf("%s: %v", m.cfg.Name, err)
	}
	return resp
}

// wantDataType fails the test unless the type exists on all nodes with the given data type.
func wantDataType(t *testing.T, nodes []*testNode, typ string, want crdt.Type) {
	t.Helper()
	for _, m := range nodes {
		if set := m.props.Set(); !set.HasType(typ) || set.Bucket(typ, "b").DataType != want {
			t.Errorf("%s: type %s exists: %v, data type %v, want %v", m.cfg.Name, typ, set.HasType(typ), set.Bucket(typ, "b").DataType, want)
		}
	}
}

// afterCalls runs hook after each call of the given kind that the node's property service makes. The
// hook's error replaces the result of the call.
func (m *testNode) afterCalls(kind cluster.Kind, hook func(member string) error) {
	m.propSync.Call = func(ctx context.Context, member string, k cluster.Kind, payload []byte) ([]byte, error) {
		resp, err := m.peers.Call(ctx, member, k, payload)
		if k == kind {
			err = cmp.Or(hook(member), err)
		}
		return resp, err
	}
}

// storeTypeLocally creates a type on one node and tells no other node.
func (m *testNode) storeTypeLocally(typ, properties string) {
	change, err := props.ParseTypeChange(typ, []byte(`{"props":`+properties+`}`))
	must(m.env.t, err)
	_, err = m.props.Table().Apply(change)
	must(m.env.t, err)
}

func TestConcurrentCreationsOfATypeAgree(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := sortedByUUID(env.startCluster(3, twoPartitions))
		race := func(typ string, bodies ...string) (statuses []int) {
			statuses = make([]int, len(bodies))
			var requests sync.WaitGroup
			for i, body := range bodies {
				requests.Go(func() { statuses[i] = nodes[i%len(nodes)].putType(typ, body).status })
			}
			requests.Wait()
			return statuses
		}

		kinds := []crdt.Type{crdt.Counter, crdt.Set, crdt.Map}
		statuses := race("different", `{"datatype":"counter"}`, `{"datatype":"set"}`, `{"datatype":"map"}`)
		if !slices.Equal(slices.Sorted(slices.Values(statuses)), []int{204, 400, 400}) {
			t.Fatalf("three different data types got %v", statuses)
		}
		wantDataType(t, nodes, "different", kinds[slices.Index(statuses, 204)])

		statuses = race("same", slices.Repeat([]string{`{"datatype":"hll","hll_precision":16,"n_val":2}`}, 9)...)
		if !slices.Equal(statuses, slices.Repeat([]int{204}, 9)) {
			t.Errorf("identical requests got %v", statuses)
		}
		wantDataType(t, nodes, "same", crdt.HLL)

		// Only one member knows this plain type, so only asking that member can find it.
		nodes[2].storeTypeLocally("plain", `{}`)
		wantContains(t, nodes[1].setType(http.StatusBadRequest, "plain", `{"datatype":"set"}`), `"datatype":"cannot_be_set"`)
		wantDataType(t, nodes, "plain", crdt.None)

		// A plain type is requested after its member has reported the name as unknown.
		late := make(chan response, 1)
		nodes[0].afterCalls(cluster.KindReserveType, func(member string) error {
			if member == nodes[2].self.UUID {
				go func() { late <- nodes[2].putType("late", `{"allow_mult":false}`) }()
				time.Sleep(time.Second)
			}
			return nil
		})
		nodes[1].setType(http.StatusNoContent, "late", `{"datatype":"set"}`)
		if resp := <-late; resp.status != http.StatusBadRequest || !strings.Contains(resp.body, "allow_mult") {
			t.Errorf("the plain type got %v", resp)
		}
		wantDataType(t, nodes, "late", crdt.Set)
	})
}

func TestBuiltInTypesAreCreatedOnce(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := sortedByUUID(env.startCluster(3, twoPartitions))
		var calls atomic.Int64
		var requests sync.WaitGroup
		for _, m := range nodes {
			m.afterCalls(cluster.KindCreateType, func(string) error { calls.Add(1); return nil })
		}
		for i := range 64 {
			requests.Go(func() {
				if err := nodes[i%3].propSync.CreateBuiltInType(t.Context(), "counters"); err != nil {
					t.Error(err)
				}
				wantDataType(t, nodes[i%3:][:1], "counters", crdt.Counter)
			})
		}
		requests.Wait()
		wantDataType(t, nodes, "counters", crdt.Counter)
		if calls.Load() > 3 {
			t.Errorf("64 operations on 3 nodes sent %d requests to the deciding member", calls.Load())
		}

		nodes[2].storeTypeLocally("sets", `{"r":1}`)
		before := nodes[2].props.Set().EncodeType("sets")
		must(t, nodes[1].propSync.CreateBuiltInType(t.Context(), "sets"))
		if after := nodes[1].props.Set().EncodeType("sets"); string(after) != string(before) {
			t.Errorf("the existing type %s became %s", before, after)
		}
		wantErrorWith(t, nodes[1].propSync.CreateBuiltInType(t.Context(), "lists"), "not a built-in type")
	})
}

func TestCreationOfATypeNeedsAllMembers(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := sortedByUUID(env.startCluster(3, twoPartitions))
		env.awaitSettled(nodes...)
		nodes[0].afterCalls(cluster.KindReserveType, func(member string) error {
			if member == nodes[2].self.UUID {
				return cluster.ErrUnknownKind
			}
			return nil
		})
		resp := nodes[1].setType(http.StatusServiceUnavailable, "old", `{"datatype":"set"}`)
		wantContains(t, resp, "member "+nodes[2].cfg.Name+" runs an older release")
		start := time.Now() // The time is simulated.
		if nodes[1].setType(http.StatusNoContent, "old", `{}`); time.Since(start) > time.Second {
			t.Errorf("the failed creation kept the name reserved for %v", time.Since(start))
		}

		// The deciding member saves a type and crashes before it has pushed the type.
		nodes[0].storeTypeLocally("saved", `{"datatype":"map"}`)
		nodes[0].stopAbruptly()
		name := nodes[0].cfg.Name
		wantContains(t, nodes[1].setType(http.StatusServiceUnavailable, "saved", `{"datatype":"set"}`), "member "+name)
		env.await("the member to be down", func() bool { return slices.Contains(nodes[1].View().Alive, false) })
		wantContains(t, nodes[1].setType(http.StatusServiceUnavailable, "saved", `{"datatype":"set"}`), "member "+name+" is down")
		env.restart(nodes, 0)
		env.await("the nodes to see each other", func() bool { return allConnected(nodes) })
		nodes[1].setType(http.StatusBadRequest, "saved", `{"datatype":"set"}`)
		nodes[2].setType(http.StatusNoContent, "saved", `{"datatype":"map"}`)
		wantDataType(t, nodes, "saved", crdt.Map)

		nodes[0].stopAbruptly()
		env.await("the member to be down", func() bool {
			return slices.Contains(nodes[1].View().Alive, false) && slices.Contains(nodes[2].View().Alive, false)
		})
		nodes[1].postChange(http.StatusAccepted, fmt.Sprintf(`{"remove":[%q],"force":true}`, name))
		env.awaitSettled(nodes[1:]...)
		nodes[2].storeTypeLocally("pushed", `{"datatype":"map"}`)
		nodes[1].setType(http.StatusBadRequest, "pushed", `{"datatype":"set"}`)
		nodes[2].setType(http.StatusNoContent, "new", `{"datatype":"gset"}`)
		wantDataType(t, nodes[1:], "pushed", crdt.Map)
		wantDataType(t, nodes[1:], "new", crdt.GSet)
	})
}

// A member joins after the deciding member has asked the others, and knows the name.
func TestCreationOfATypeRestartsWhenTheMembersChange(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := sortedByUUID(env.startCluster(2, twoPartitions))
		env.awaitSettled(nodes...)
		asked, joined, result := make(chan struct{}), make(chan struct{}), make(chan response)
		var once sync.Once
		nodes[0].afterCalls(cluster.KindReserveType, func(member string) error {
			if member == nodes[1].self.UUID {
				once.Do(func() { close(asked) })
				<-joined
			}
			return nil
		})
		go func() { result <- nodes[1].putType("t", `{"datatype":"set"}`) }()
		<-asked
		joiner := env.startJoiner("n3", 3, twoPartitions)
		all := append(nodes, joiner)
		env.await("the new member to be known", func() bool {
			return !slices.ContainsFunc(all, func(m *testNode) bool {
				return m.View() == nil || len(m.View().Alive) < 3 || slices.Contains(m.View().Alive, false)
			})
		})
		joiner.storeTypeLocally("t", `{"datatype":"map"}`)
		close(joined)
		if resp := <-result; resp.status != http.StatusBadRequest {
			t.Errorf("got %v", resp)
		}
		wantDataType(t, all, "t", crdt.Map)
	})
}

func TestRestoreCreatesTypesWithTheirDataType(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := sortedByUUID(env.startCluster(2, twoPartitions))
		restore := func(typ string) error {
			saved, err := props.NewTable(props.Config{Node: "saved", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
			must(t, err)
			bucket, err := props.ParseChange("", "b", []byte(`{"props":{"r":1}}`)) // This change precedes that of the type.
			must(t, err)
			change, err := props.ParseTypeChange(typ, []byte(`{"props":{"datatype":"hll","hll_precision":16}}`))
			must(t, err)
			_, err = saved.Apply(bucket, change)
			must(t, err)
			_, err = propsync.BackupProperties{Service: nodes[1].propSync}.Restore(t.Context(), saved.Set().Encode(), backup.Options{})
			return err
		}
		must(t, restore("visitors"))
		must(t, restore("visitors"))
		wantDataType(t, nodes, "visitors", crdt.HLL)
		if got := nodes[0].props.Set(); got.Bucket("visitors", "b").HLLPrecision != 16 || got.Bucket("", "b").R != 1 {
			t.Errorf("restored %s", got.Encode())
		}
		nodes[0].storeTypeLocally("plain", `{}`)
		err := restore("plain")
		wantErrorWith(t, err, `"plain" has no data type in this cluster, but the data type hll in the backup`)
		if !errors.Is(err, backup.ErrRequest) {
			t.Errorf("%v is not reported as a bad request", err)
		}
	})
}
