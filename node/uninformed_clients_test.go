package node_test

import (
	"cmp"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// firstOf returns the first element of an iteration.
func firstOf[T any](all iter.Seq2[T, error]) (first T, err error) {
	for first, err = range all {
		break
	}
	return first, err
}

// Each call starts at the uninformed node, and must return the needle without a warning.
func TestClientsFailOverFromAnUninformedNode(t *testing.T) {
	longtest.Heavy(t)
	inUninformedStates(t, func(t *testing.T, _ uninformedState, uninformed, healthy *nodetest.Node) {
		ctx, endpoints := t.Context(), []string{uninformed.Self().HTTP, healthy.Self().HTTP}
		for _, bucketType := range needleTypes {
			bucket := client.Bucket{Type: bucketType, Name: "needle"}
			calls := map[string]func(c *client.Client) (any, error){
				"Types":   func(c *client.Client) (any, error) { return c.Types(ctx) },
				"Keys":    func(c *client.Client) (any, error) { return firstOf(c.Keys(ctx, bucket, client.ListOptions{})) },
				"Buckets": func(c *client.Client) (any, error) { return firstOf(c.Buckets(ctx, bucketType, client.ListOptions{})) },
				"Objects": func(c *client.Client) (any, error) { return firstOf(c.Objects(ctx, bucket, client.ListOptions{})) },
				"Get": func(c *client.Client) (any, error) {
					o, err := c.Get(ctx, bucket.Key("needle"), client.GetOptions{})
					if err != nil {
						return nil, err
					}
					return string(o.Values[0].Body), nil
				},
				"BatchDo": func(c *client.Client) (any, error) {
					results, err := c.BatchDo(ctx, bucket, []client.BatchOp{{Kind: client.BatchGet, Key: "needle"}}, client.BatchOptions{})
					return results[0].Key, cmp.Or(err, results[0].Err)
				},
				"Watch": func(c *client.Client) (any, error) {
					for e, err := range c.Watch(ctx, bucket, client.WatchOptions{Since: client.SinceAll}) {
						if e.Cursor == "" || e.CaughtUp {
							return e.Key, err
						}
					}
					return nil, io.ErrUnexpectedEOF
				},
			}
			if bucketType == "sets" {
				calls["GetTyped"] = func(c *client.Client) (any, error) {
					v, err := c.GetTyped(ctx, bucket.Key("needle"), client.TypedGetOptions{})
					return string(cmp.Or(v, &client.TypedValue{}).JSON), err
				}
			} else {
				calls["Properties"] = func(c *client.Client) (any, error) {
					props, err := c.Properties(ctx, bucket)
					return props["indexes"], err
				}
				calls["Indexes"] = func(c *client.Client) (any, error) { return c.Indexes(ctx, client.BucketScope(bucket)) }
				calls["Query"] = func(c *client.Client) (any, error) {
					return firstOf(c.Query(ctx, bucket, client.IndexQuery{Index: "needle_bin", From: "needle"}))
				}
				calls["Create"] = func(c *client.Client) (any, error) {
					key, _, err := c.Create(ctx, client.Bucket{Type: bucketType, Name: "needles"}, client.Value{Body: []byte("v")}, client.PutOptions{})
					return key, err
				}
			}
			for _, name := range slices.Sorted(maps.Keys(calls)) {
				c, err := client.New(client.Config{HTTPClient: healthy.Env.HTTP, Endpoints: endpoints,
					OnWarning: func(text string) { t.Errorf("%s in %v warns: %s", name, bucket, text) }})
				nodetest.Must(t, err)
				if got, err := calls[name](c); err != nil || !strings.Contains(fmt.Sprint(got), "needle") {
					t.Errorf("%s in %v: %v, %v", name, bucket, got, err)
				}
				c.Close()
			}
		}
		backup := nodetest.NewBackupJob(t, healthy.Env.HTTP, endpoints...)
		backup.Notify = func(text string) { t.Errorf("the backup warns: %s", text) }
		nodetest.Must(t, backup.BackupStream(ctx, io.Discard))
	})
}

func TestClientOfAnIsolatedNodeGetsAWarning(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Stop()
		nodes[1].Stop()
		var warnings []string
		c, err := client.New(client.Config{HTTPClient: env.HTTP, Endpoints: []string{nodes[2].Self().HTTP, nodes[0].Self().HTTP},
			OnWarning: func(text string) { warnings = append(warnings, text) }})
		nodetest.Must(t, err)
		defer c.Close()
		props, err := c.Properties(t.Context(), client.Bucket{Name: "b"})
		if err != nil || props["n_val"] == nil || len(warnings) != 1 || !strings.Contains(warnings[0], "only 1 of the 3 members") {
			t.Errorf("got %v, %v, and the warnings %q", props, err, warnings)
		}
		nodetest.WantErrorWith(t, c.DeclareIndex(t.Context(), client.BucketScope(client.Bucket{Name: "b"}), "a_bin", "/a"), "has not changed the properties")
	})
}
