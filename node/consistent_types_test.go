package node

import (
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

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
