package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/repair/throttle"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// checkBucketDrops covers the routes that drop a bucket.
func (d *apiDriver) checkBucketDrops() {
	for _, root := range []string{"/buckets/gone", "/types/T/buckets/gone"} {
		d.send(204, "PUT", root+"/keys/%FF%2F", "v", asText...)
		for _, query := range []string{"", "confirm=true", "confirm=%zz", "confirm=gone&before=", "confirm=gone&prefix=a",
			"confirm=gone&dry_run=true", "confirm=gone&type=T"} {
			d.send(400, "DELETE", root+"?"+query, "")
		}
		d.node.want(403, "DELETE", root+"?confirm=gone", "", "Origin", "http://page.example")
		d.send(414, "DELETE", root+longName, "")
		d.sendTo(d.unready, 503, "DELETE", inDefaultType(root)+"?confirm=gone", "")
		wantContains(d.t, d.send(200, "DELETE", root+"?confirm=gone", ""), `"total":1,"dropped":1,"kept":0,"done":true`)
		d.send(404, "GET", root+"/keys/%FF%2F", "")
	}
	d.send(404, "DELETE", "/types/U/buckets/gone?confirm=gone", "")
}

// A bucket drop is canceled, resumed, and then loses its coordinator. It must keep every key that
// was written after its first attempt started.
//
//test:heavy
func TestResumedDropKeepsNewKeys(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(4, func(c *Config) { c.Pace = throttle.Config{Floor: 60, Ceiling: 60} })
		const keys = 500
		var lines strings.Builder
		for i := range keys {
			fmt.Fprintf(&lines, `{"op":"put","key":"%d","value":"old"}`+"\n", i)
		}
		nodes[0].want(200, "POST", "/buckets/b/batch", lines.String(), asBatch...)
		nodes[0].put("0", "a sibling")
		nodes[0].want(204, "PUT", "/buckets/bb/keys/0", "of a neighbour", asText...)
		drop := func(ctx context.Context, opts client.DropOptions, at ...*testNode) (client.Dropped, error) {
			cfg := client.Config{HTTPClient: env.http}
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
		count := func() string { return nodes[3].want(200, "GET", "/buckets/b/keys?keys=count", "").body }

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

		nodes[1].put("new", "new")
		again := client.DropOptions{Before: first.Before, Progress: func(d client.Dropped) {
			if d.Dropped > 0 {
				nodes[0].cancel()
			}
		}}
		if done, err := drop(t.Context(), again, nodes[0]); err == nil {
			t.Fatalf("the node has stopped, and the drop is complete: %+v", done)
		}
		if done, err := drop(t.Context(), again, nodes...); err != nil || done.Kept != 1 || count() != "{\"count\":1}\n" {
			t.Fatalf("resumed: %+v, %v, %s", done, err, count())
		}
		nodes[2].get("new", "new")
		nodes[2].want(200, "GET", "/buckets/bb/keys/0", "")

		nodes[1].stop()
		_, err = drop(t.Context(), client.DropOptions{}, nodes[3])
		if _, ok := errors.AsType[*client.QuorumError](err); !ok {
			t.Errorf("without a majority: %v", err)
		}
	})
}

// Two fallbacks have acknowledged a write that no read of the owners can see yet. A drop must not
// report success while that key is still listed, whether or not the owners have an older value.
//
//test:heavy
func TestDropWaitsForWritesThatExistOnlyAsHints(t *testing.T) {
	for _, older := range []bool{false, true} {
		withTestEnv(t, func(t *testing.T, env *testEnv) {
			nodes := env.inPreferenceOrder(env.startCluster(5), "b", "k")
			pauseRepair(nodes, true)
			k, now := ring.Key{Bucket: "b", Key: "k"}, vclock.TimeOf(time.Now().Add(-time.Second))
			if older {
				env.storeObject(k, newObject(1, now, false), nodes[:3]...)
			}
			for i := range 2 {
				nodes[3+i].storeHint(nodes[i], k, newObject(2, now, false))
			}
			drop := func() response { return nodes[2].want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", "") }
			wantContains(t, drop(), "repeat the drop when hinted handoff has finished")

			time.AfterFunc(5*time.Second, func() { pauseRepair(nodes, false) })
			wantContains(t, drop(), `"dropped":1,"kept":0,"done":true`)
			env.awaitInSync(nodes)
			nodes[0].wantList(keyQueries[0], nil)
		})
	}
}

func TestDropWithABrokenLink(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(5)
		env.net.Partition([]string{hostOfNode(nodes[0])}, []string{hostOfNode(nodes[1])})
		for _, m := range nodes[:3] {
			for i, key := range numberedKeys(m.cfg.Name, 40) {
				nodes[i%2].put(key, "v")
			}
			time.Sleep(time.Millisecond)
			wantContains(t, m.want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":40,"kept":0,"done":true`)
			nodes[4].wantList(keyQueries[0], nil)
		}
	})
}
