package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// A bucket drop is canceled, resumed, and then loses its coordinator. It must keep every key that
// was written after its first attempt started.
func TestResumedDropKeepsNewKeys(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4, func(c *node.Config) { c.Pace = throttle.Config{Floor: 30, Ceiling: 30} })
		const keys = 1000
		var lines strings.Builder
		for i := range keys {
			fmt.Fprintf(&lines, `{"op":"put","key":"%d","value":"old"}`+"\n", i)
		}
		nodes[0].Want(200, "POST", "/buckets/b/batch", lines.String(), nodetest.AsBatch...)
		nodes[0].Put("0", "a sibling")
		nodes[0].Want(204, "PUT", "/buckets/bb/keys/0", "of a neighbour", nodetest.AsText...)
		drop := func(ctx context.Context, opts client.DropOptions, at ...*nodetest.Node) (client.Dropped, error) {
			cfg := client.Config{HTTPClient: env.HTTP}
			for _, m := range at {
				cfg.Endpoints = append(cfg.Endpoints, m.Self().HTTP)
			}
			c, err := client.New(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			return c.DropBucket(ctx, client.Bucket{Name: "b"}, opts)
		}
		count := func() string { return nodes[3].Want(200, "GET", "/buckets/b/keys?keys=count", "").Body }

		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		first, err := drop(ctx, client.DropOptions{Progress: func(d client.Dropped) {
			if d.Dropped > 0 {
				cancel()
			}
		}}, nodes[0])
		time.Sleep(5 * time.Second)
		if left := fmt.Sprintf("{\"count\":%d}\n", keys-first.Dropped); !errors.Is(err, context.Canceled) || first.Total != keys || count() != left {
			t.Fatalf("canceled: %+v, %v, %s", first, err, count())
		}

		nodes[1].Put("new", "new")
		again := client.DropOptions{Before: first.Before, Progress: func(d client.Dropped) {
			if d.Dropped > 0 {
				nodes[0].Cancel()
			}
		}}
		if done, err := drop(t.Context(), again, nodes[0]); err == nil {
			t.Fatalf("the node has stopped, and the drop is complete: %+v", done)
		}
		if done, err := drop(t.Context(), again, nodes...); err != nil || done.Kept != 1 || count() != "{\"count\":1}\n" {
			t.Fatalf("resumed: %+v, %v, %s", done, err, count())
		}
		nodes[2].Get("new", "new")
		nodes[2].Want(200, "GET", "/buckets/bb/keys/0", "")

		nodes[1].Stop()
		_, err = drop(t.Context(), client.DropOptions{}, nodes[3])
		if _, ok := errors.AsType[*client.QuorumError](err); !ok {
			t.Errorf("without a majority: %v", err)
		}
	})
}

// Two fallbacks have acknowledged a write that no read of the owners can see yet. The drop's tombstone
// replaces that write, whether or not the owners have an older value.
func TestDropDeletesWritesThatExistOnlyAsHints(t *testing.T) {
	longtest.Heavy(t)
	for _, older := range []bool{false, true} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.InPreferenceOrder(env.StartCluster(5), "b", "k")
			nodetest.PauseRepair(nodes, true)
			k, now := ring.Key{Bucket: "b", Key: "k"}, vclock.TimeOf(time.Now().Add(-time.Second))
			if older {
				env.StoreObject(k, nodetest.NewObject(1, now, false), nodes[:3]...)
			}
			for i := range 2 {
				nodes[3+i].StoreHint(nodes[i], k, nodetest.NewObject(2, now, false))
			}

			nodetest.WantContains(t, nodes[2].Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":1,"kept":0,"done":true`)
			nodes[0].WantList(nodetest.KeyQueries[0], nil)

			nodetest.PauseRepair(nodes, false)
			env.AwaitInSync(nodes)
			nodes[0].WantList(nodetest.KeyQueries[0], nil)
		})
	}
}

// The delete of a data type removes only what its owner has. A drop must not report success while
// an update exists only as hints.
func TestDropWaitsForUpdatesThatExistOnlyAsHints(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const bucket = "/v1/types/counters/buckets/b"
		nodes := env.StartCluster(5)
		nodes[0].Want(http.StatusNoContent, "POST", bucket+"/datatypes/other", "1")
		env.AwaitMetadata(nodes)
		nodetest.PauseRepair(nodes, true)

		storeHintedCounter(t, nodes, ring.Key{Type: "counters", Bucket: "b", Key: "k"})

		drop := func() nodetest.Response {
			return nodes[2].Want(http.StatusOK, "DELETE", bucket+"?confirm=b&prefix=k", "")
		}
		nodetest.WantContains(t, drop(), "repeat the drop when hinted handoff has finished")

		time.AfterFunc(5*time.Second, func() { nodetest.PauseRepair(nodes, false) })
		nodetest.WantContains(t, drop(), `"dropped":1,"kept":0,"done":true`)
		env.AwaitInSync(nodes)
		nodes[0].Want(http.StatusNotFound, "GET", bucket+"/datatypes/k", "")
	})
}

func TestDropWithABrokenLink(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		env.Net.Partition([]string{nodes[0].Host()}, []string{nodes[1].Host()})
		for _, m := range nodes[:3] {
			for i, key := range nodetest.NumberedKeys(m.Config.Name, 40) {
				nodes[i%2].Put(key, "v")
			}
			time.Sleep(time.Millisecond)
			nodetest.WantContains(t, m.Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":40,"kept":0,"done":true`)
			nodes[4].WantList(nodetest.KeyQueries[0], nil)
		}
	})
}

func TestDropOfAPrefix(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		for _, typ := range []struct{ name, route string }{{"default", "/keys/"}, {"counters", "/datatypes/"}, {"consistent", "/keys/"}} {
			bucket := "/v1/types/" + typ.name + "/buckets/b"
			for _, key := range []string{"app", "app/db/host", "app/name", "app0", "b/app/"} {
				nodes[0].Want(204, "POST", bucket+typ.route+url.PathEscape(key), "1")
			}
			env.AwaitMetadata(nodes)
			time.Sleep(time.Millisecond) // The cutoff must be later than the writes.
			for _, query := range []string{"prefix=", "prefix", "prefix=app&prefix=b", "prefix=app&prefx=b", "prefix=" + strings.Repeat("a", 4097)} {
				nodes[1].Want(400, "DELETE", bucket+"?confirm=b&"+query, "")
				nodes[1].Want(400, "DELETE", strings.TrimPrefix(bucket, "/v1")+"?confirm=b&"+query, "")
			}
			nodes[1].Want(400, "DELETE", bucket+"?prefix=app/", "")
			drop := bucket + "?confirm=b&prefix=app/"
			nodetest.WantContains(t, nodes[1].Want(200, "DELETE", drop+"&before=1999-01-01T00:00:00Z", ""), `"dropped":0,"kept":2,"done":true`)
			nodetest.WantContains(t, nodes[1].Want(200, "DELETE", drop, ""), `"total":2,"dropped":2,"kept":0,"done":true`)
			nodetest.WantContains(t, nodes[2].Want(200, "GET", bucket+"/keys", ""), `["app","app0","b/app/"]`)
		}
	})
}

func TestNoSlipWidensADrop(t *testing.T) {
	slips := []struct{ target, body, want string }{
		{"/keys", "", "needs one prefix"},
		{"/keys?confirm=b", "", "needs one prefix"},
		{"/keys?prefix=&confirm=b", "", "needs one prefix"},
		{"/keys?prefix=a&prefix=u&confirm=b", "", "prefix"},
		{"/keys?prefix=a", "", "confirm query parameter is missing"},
		{"/keys?prefix=a&confirm=", "", "to confirm"},
		{"/keys?prefix=a&b/&confirm=b", "", "parameter"},
		{"/keys?prefix=a+b/&confirm=b", "", "%2B"},
		{"/keys?%70refix=a+b/&confirm=b", "", "%2B"},
		{"/keys/?prefix=a&confirm=b", "", "is empty"},
		{"/keys?confirm=b", "prefix=a", "add -G"},
		{"/keys?prefix=a&confirm=b", "dry_run=true", "add -G"},
		{"?confirm=b", "prefix=a", "add -G"},
		{"?confirm=b", "x", "add -G"},
		{"?confirm=b&prefix=a", `{"only":"ab"}`, "add -G"},
		{"?confirm=b", "before=1999-01-01T00:00:00Z", "add -G"},
		{"?confirm=b", strings.Repeat(" ", 1<<17) + "prefix=a", "add -G"},
	}
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		for _, root := range []string{"/v1", "", "/v1/types/consistent"} {
			bucket := root + "/buckets/b"
			for _, key := range []string{"a%2Bb%2F1", "a%20b%2F1", "a%20c", "user"} {
				m.Want(204, "PUT", bucket+"/keys/"+key, "1", nodetest.AsText...)
			}
			time.Sleep(time.Millisecond) // The cutoff must be later than the writes.

			for _, slip := range slips {
				nodetest.WantContains(t, m.Want(400, "DELETE", bucket+slip.target, slip.body), slip.want)
			}

			if root != "" {
				nodetest.WantContains(t, m.Want(400, "DELETE", bucket+"?prefix=a+c&confirm=b", ""), "%2B")
			}

			for target, prefix := range map[string]string{"/keys?prefix=a%2Bb/": "a+b/", "/keys?prefix=a%20b/": "a b/", "?prefix=a%20c": "a c"} {
				done := m.Want(200, "DELETE", bucket+target+"&confirm=b", "")
				nodetest.WantContains(t, done, `"prefix":"`+prefix+`","total":1,"dropped":1,"kept":0,"done":true`)
			}

			// Some HTTP libraries always send a body.
			nodetest.WantContains(t, m.Want(200, "DELETE", bucket+"?confirm=b", "{}"), `Z","total":1,"dropped":1,"kept":0,"done":true`)
		}
	})
}

// If the last write wins, a tombstone hides whatever was written since the read. Only then does a drop read each key again.
func TestDropReadsKeysAgainOnlyIfTheLastWriteWins(t *testing.T) {
	for allowMult, wantReads := range map[bool]uint64{true: 0, false: 20} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := env.StartCluster(3)
			nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/props", fmt.Sprintf(`{"props":{"allow_mult":%t}}`, allowMult), nodetest.AsJSON...)
			env.AwaitMetadata(nodes)
			for _, key := range nodetest.NumberedKeys("k", 20) {
				nodes[0].Put(key, "v")
			}
			env.AwaitInSync(nodes)
			time.Sleep(time.Millisecond) // The cutoff must be later than the writes.

			before := nodes[0].Coordinator().Stats().Gets
			nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":20,"kept":0,"done":true`)
			if reads := nodes[0].Coordinator().Stats().Gets - before; reads != wantReads {
				t.Errorf("with allow_mult=%t, %d keys were read again", allowMult, reads)
			}
		})
	}
}
