package clustertest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

// declaredNames returns the sorted names in the property "indexes" of the bucket b.
func declaredNames(m *nodetest.Node) []string {
	declared, _ := m.BucketProp("b", "indexes").(map[string]any)
	return slices.Sorted(maps.Keys(declared))
}

func TestRacingChangesOfIndexesAllTakeEffect(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		scope := client.BucketScope(client.Bucket{Name: "b"})
		nodes[0].SetProps(204, "b", `{"indexes":{"kept_bin":"/kept"}}`)
		nodes[1].SetProps(204, "b", `{"indexes":{"old_bin":"/old"}}`)

		var requests sync.WaitGroup
		for i, m := range nodes {
			c := newClient(t, env, m)
			requests.Go(func() {
				if err := c.DeclareIndex(t.Context(), scope, fmt.Sprintf("n%d_bin", i), "/a"); err != nil {
					t.Error(err)
				}
			})
		}
		requests.Go(func() { nodes[2].SetProps(204, "b", `{"indexes":{"old_bin":null}}`) })
		requests.Wait()

		for _, m := range nodes {
			if got := declaredNames(m); !slices.Equal(got, []string{"kept_bin", "n0_bin", "n1_bin", "n2_bin"}) {
				t.Errorf("%s has %v", m.Config.Name, got)
			}
		}
		env.AwaitSettled(nodes...)
	})
}

func TestClientDeclaresAndDropsSingleIndexes(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		m.SetType(204, "t", `{}`)
		c, bucket := newClient(t, env, m), client.Bucket{Type: "t", Name: "b"}
		own, typ := client.BucketScope(bucket), client.TypeScope("t")
		nodetest.Must(t, c.DeclareIndex(t.Context(), typ, "a_bin", "/a"))
		nodetest.Must(t, c.DeclareIndex(t.Context(), own, "B_bin", "/b", "/c"))
		nodetest.Must(t, c.DeclareIndex(t.Context(), own, "c_int", "/c"))
		nodetest.Must(t, c.DropIndex(t.Context(), own, "c_int"))

		if err := c.DropIndex(t.Context(), own, "a_bin"); !errors.Is(err, client.ErrUndeclaredIndex) {
			t.Errorf("the drop of an inherited index returned %v", err)
		}
		m.Want(400, "PUT", "/v1/types/t/buckets/b/props", `{"indexes":{"a_bin":null}}`)

		nodetest.Must(t, c.DeclareIndex(t.Context(), own, "a_bin", "/a"))
		nodetest.Must(t, c.DropIndex(t.Context(), typ, "a_bin"))
		nodetest.WantContains(t, m.Want(200, "GET", "/v1/types/t/buckets/b/props", ""), `"indexes":{"a_bin":"/a","b_bin":["/b","/c"]}`)

		_, err := c.QueryPage(t.Context(), bucket, client.IndexQuery{Index: "unrelated_bin", From: "x"})
		if !errors.Is(err, client.ErrUndeclaredIndex) {
			t.Errorf("the query of an undeclared index returned %v", err)
		}
	})
}
