package node

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/repair/throttle"
)

// sleep-ok: every test here runs in a bubble, by withTestEnv.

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
			t.Fatalf("called off: %+v, %v, %s", first, err, count())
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
			t.Fatalf("gone on: %+v, %v, %s", done, err, count())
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
