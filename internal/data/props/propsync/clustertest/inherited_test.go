package clustertest

import (
	"errors"
	"slices"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/nodetest"
)

func TestClientKeepsAnIndexThatTheTypeDeclaresToo(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, nodetest.TwoPartitions)[0]
		c := newClient(t, env, m)

		ctx := t.Context()
		bucket := client.Bucket{Type: "t", Name: "b"}
		scope := client.BucketScope(bucket)
		settings := map[string]any{"indexes": map[string]string{"kept_bin": "/k", "other_bin": "/o"}}
		nodetest.Must(t, c.SetTypeProperties(ctx, "t", settings))

		nodetest.Must(t, c.SetProperties(ctx, bucket, settings))
		nodetest.Must(t, c.DeclareIndex(ctx, scope, "kept_bin", "/k"))
		nodetest.Must(t, c.DeclareIndex(ctx, scope, "new_bin", "/n"))

		// The index would stay in effect, and released programs expect this error.
		err := c.DropIndex(ctx, scope, "other_bin")
		if !errors.Is(err, client.ErrUndeclaredIndex) {
			t.Errorf("dropping the copy returned %v", err)
		}

		nodetest.Must(t, c.SetTypeProperties(ctx, "t", map[string]any{"indexes": nil}))
		list, err := c.Indexes(ctx, scope)
		nodetest.Must(t, err)

		var names []string
		for _, index := range list {
			names = append(names, index.Name)
		}
		if want := []string{"kept_bin", "new_bin", "other_bin"}; !slices.Equal(names, want) {
			t.Errorf("the bucket has the indexes %v, want %v", names, want)
		}
	})
}
