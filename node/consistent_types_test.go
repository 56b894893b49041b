package node

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/backup"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/props/propsync"
	"cartwheel/ring"
)

// wantConsistentType fails the test unless the ring, the properties and the view of all nodes agree that the type is
// consistent and has n replicas.
func wantConsistentType(t *testing.T, nodes []*testNode, typ string, n int) {
	t.Helper()
	for _, m := range nodes {
		v, set := m.View(), m.props.Set()
		if entry, _ := v.Ring.ConsistentType(typ); !entry.Open || entry.N != n {
			t.Errorf("%s: the ring lists the type %s as %+v, want n=%d", m.cfg.Name, typ, entry, n)
		}
		if p := set.Bucket(typ, "b"); !set.HasType(typ) || !p.Consistent || p.NVal != n {
			t.Errorf("%s: type %s exists: %v, properties %+v", m.cfg.Name, typ, set.HasType(typ), p)
		}
		if got := v.N(ring.Key{Type: typ, Bucket: "b", Key: "k"}.Name()); got != n || !slices.Contains(v.Levels, n) {
			t.Errorf("%s: the view has n=%d for the type %s, and the levels %v", m.cfg.Name, got, typ, v.Levels)
		}
	}
}

func TestCreateConsistentType(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, twoPartitions)
		env.awaitSettled(nodes...)
		start := time.Now() // The time is simulated.
		nodes[1].setType(http.StatusNoContent, "locks", `{"consistent":true,"n_val":2,"require_context":true}`)
		if took := time.Since(start); took > 250*time.Millisecond {
			t.Errorf("the creation took %v", took)
		}
		wantConsistentType(t, nodes, "locks", 2)
		wantContains(t, nodes[2].want(http.StatusOK, "GET", "/types/locks/buckets/b/props", ""), `"require_context":true`)
		wantContains(t, nodes[2].setType(http.StatusConflict, "locks", `{"consistent":true,"n_val":3}`), "n_val=2")
		wantContains(t, nodes[2].setType(http.StatusBadRequest, "locks", `{"consistent":false}`), `"consistent":"cannot_be_changed"`)

		var requests sync.WaitGroup
		for i := range 12 {
			requests.Go(func() {
				if resp := nodes[i%3].putType([]string{"a", "b"}[i%2], `{"consistent":true,"n_val":1}`); resp.status != http.StatusNoContent {
					t.Errorf("a concurrent request got %v", resp)
				}
			})
			requests.Go(func() {
				if err := nodes[i%3].propSync.CreateBuiltInType(t.Context(), "consistent"); err != nil {
					t.Error(err)
				}
			})
		}
		requests.Wait()
		wantConsistentType(t, nodes, "a", 1)
		wantConsistentType(t, nodes, "b", 1)
		wantConsistentType(t, nodes, "consistent", 3)
		if got := nodes[0].ringVersion(); got != 9 {
			t.Errorf("four types led to ring version %d, want two versions for each type", got)
		}
	})
}

// reserveName makes the nodes adopt a ring that reserves a name, as if the requesting node had crashed after that step.
func reserveName(t *testing.T, nodes []*testNode, typ string) {
	t.Helper()
	reserved, err := nodes[0].bootstrapper.Chain().Document().ReserveConsistentType(typ, 2)
	must(t, err)
	for _, m := range nodes {
		must(t, m.reconfigurer.Load().Adopt(reserved))
	}
}

func (env *testEnv) awaitNoReservation(nodes []*testNode) {
	env.t.Helper()
	env.await("the reservation to be settled", func() bool {
		return !slices.ContainsFunc(nodes, func(m *testNode) bool {
			return slices.ContainsFunc(m.View().Ring.ConsistentTypes(), func(t ring.ConsistentType) bool { return !t.Open })
		})
	})
}

func TestConsistentTypeRacesWithOrdinaryType(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, twoPartitions)
		env.awaitSettled(nodes...)
		wantOrdinary := func(typ string) {
			t.Helper()
			env.awaitNoReservation(nodes)
			for _, m := range nodes {
				if _, listed := m.View().Ring.ConsistentType(typ); listed || m.props.Set().Bucket(typ, "b").Consistent {
					t.Errorf("%s: the ordinary type %s has become consistent", m.cfg.Name, typ)
				}
			}
		}
		// Only one member knows this type, so only its report can reveal it.
		nodes[2].storeTypeLocally("hidden", `{}`)
		wantContains(t, nodes[1].setType(http.StatusBadRequest, "hidden", `{"consistent":true}`), `"consistent":"not_supported"`)
		wantOrdinary("hidden")
		nodes[2].storeTypeLocally("consistent", `{}`)
		must(t, nodes[0].propSync.CreateBuiltInType(t.Context(), "consistent"))
		wantOrdinary("consistent")

		// The other request starts at each step of the creation.
		winners := map[bool]bool{}
		for i := range 16 {
			typ, other := fmt.Sprint("t", i), []string{`{"consistent":false}`, `{"datatype":"set"}`}[i%2]
			result := make(chan response, 1)
			go func() { result <- nodes[0].putType(typ, `{"consistent":true}`) }()
			time.Sleep(time.Duration(i*i) * 100 * time.Microsecond)
			ordinary, consistent := nodes[1+i/2%2].putType(typ, other), <-result
			winners[consistent.status == http.StatusNoContent] = true
			switch {
			case consistent.status == http.StatusNoContent && ordinary.status >= http.StatusBadRequest:
				wantConsistentType(t, nodes, typ, 3)
			case consistent.status == http.StatusBadRequest && ordinary.status == http.StatusNoContent:
				wantOrdinary(typ)
			default:
				t.Errorf("%s: the consistent type got %v, and the ordinary type got %v", typ, consistent, ordinary)
			}
		}
		if len(winners) != 2 {
			t.Errorf("the same request has won every race: %v", winners)
		}
	})
}

func TestConsistentTypeNeedsAllMembers(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, twoPartitions)
		env.awaitSettled(nodes...)
		last, name := nodes[2], nodes[2].cfg.Name
		wantRefusal := func(cause string) {
			t.Helper()
			before := nodes[0].ringVersion()
			wantContains(t, nodes[0].setType(http.StatusServiceUnavailable, "refused", `{"consistent":true}`), cause)
			if nodes[0].ringVersion() != before || nodes[0].props.Set().HasType("refused") {
				t.Errorf("the refused request has changed the ring or the properties (%s)", cause)
			}
		}

		older, err := membership.NewReconfigurer(membership.ReconfigConfig{
			Self: last.self.UUID, Chain: last.bootstrapper.Chain(), Store: last.dir, Progress: last.rebalanceProgress.Report,
		})
		must(t, err)
		current := last.reconfigurer.Swap(older) // This member now reports no capabilities.
		wantRefusal("member " + name + " runs an older release")
		last.reconfigurer.Store(current)

		// The requesting node has reserved a name and crashed, and a network partition delays the next version.
		env.net.Partition([]string{hostOfNode(nodes[0]), hostOfNode(nodes[1])}, []string{hostOfNode(last)})
		wantRefusal("member " + name + " is down or unreachable")
		reserveName(t, nodes, "locks")
		time.Sleep(10 * time.Second)
		for _, m := range nodes {
			wantContains(t, m.setType(http.StatusServiceUnavailable, "locks", `{}`), "another request is creating")
			wantContains(t, m.want(http.StatusServiceUnavailable, "GET", "/types/locks/buckets/b/keys/k", ""), "is being created")
		}
		env.net.HealAll()
		env.awaitNoReservation(nodes)
		wantConsistentType(t, nodes, "locks", 2)
		nodes[0].stop()
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		wantConsistentType(t, nodes, "locks", 2)

		// A member dies while a name is reserved.
		last.stopAbruptly()
		wantRefusal("member " + name + " is down or unreachable")
		reserveName(t, nodes[:2], "dropped")
		env.await("the member to be down", func() bool { return slices.Contains(nodes[1].View().Alive, false) })
		nodes[1].postChange(http.StatusAccepted, fmt.Sprintf(`{"remove":[%q],"force":true}`, name))
		nodes[2] = env.startJoiner("n4", 4, twoPartitions)
		env.awaitSettled(nodes...)
		nodes[2].setType(http.StatusNoContent, "dropped", `{"consistent":false}`)
		wantConsistentType(t, nodes, "locks", 2)
	})
}

func TestRestoreCreatesConsistentTypes(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(2, twoPartitions)
		env.awaitSettled(nodes...)
		restore := func(typ string) error {
			saved, err := props.NewTable(props.Config{Node: "saved", Defaults: props.Defaults{N: 3}, Save: func([]byte) error { return nil }}, nil)
			must(t, err)
			saved.SetConsistentTypes([]ring.ConsistentType{{Name: typ, N: 5, Open: true}})
			_, err = propsync.BackupProperties{Service: nodes[1].propSync}.Restore(t.Context(), saved.Set().EncodeForBackup(), backup.Options{})
			return err
		}
		must(t, restore("locks"))
		must(t, restore("locks"))
		wantConsistentType(t, nodes, "locks", 5)
		nodes[0].storeTypeLocally("plain", `{}`)
		err := restore("plain")
		wantErrorWith(t, err, `"plain" is not consistent in this cluster, but consistent in the backup`)
		if !errors.Is(err, backup.ErrRequest) {
			t.Errorf("%v is not reported as a bad request", err)
		}
	})
}
