package main

import (
	"context"
	"fmt"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
)

const cartwheelSource = "./cmd/cartwheel"

// sharedMemory is the memory budget of each node, chosen so that three nodes together use as much
// as one node would by default.
const sharedMemory = "17%"

// cartwheelConfig selects the settings of the Cartwheel nodes, and the client that connects to
// them.
type cartwheelConfig struct {
	durability, memory string
	goClient           bool // use one shared Go client instead of a plain HTTP/1.1 connection per client
}

// cartwheelSystem returns a three-node Cartwheel cluster with the given settings.
func cartwheelSystem(name string, n cartwheelConfig) *system {
	clients := "one plain HTTP/1.1 connection per client"
	if n.goClient {
		clients = "its Go client, shared by all clients"
	}
	acked := "fsynced by 2 of 3 replicas"
	if n.durability != "fsync" {
		acked = "in the page cache of 2 of 3 replicas, so a power cut can lose it"
	}
	return &system{
		name: name, source: cartwheelSource, measureTail: name == "cartwheel", measureLargeData: n.durability == "fsync" && !n.goClient,
		setting: "3 nodes, N=3, durability=" + n.durability + ", memory=" + n.memory + ", bucket with allow_mult=false; " + clients,
		ops: []op{
			{put, "PUT W=2", acked + "; eventually consistent, not linearizable; of concurrent writes the last one wins " +
				"(allow_mult=false); no leader, any node accepts writes"},
			{getQuorum, "GET R=2", "newest of 2 of 3 replicas: with W=2 sees every acknowledged write, unless a fallback node " +
				"replaced an owner; not linearizable"},
			{getOne, "GET R=1", "reads from one replica, so the value may be stale"},
		},
		start: n.start,
	}
}

// start launches three nodes, configures the benchmark's bucket, and sets the cluster's
// configureLoad and putMany.
func (n cartwheelConfig) start(ctx context.Context, c *cluster) error {
	ports, err := freePorts(6)
	if err != nil {
		return err
	}
	web, peers := ports[:3], ports[3:]
	for i := range web {
		name := fmt.Sprintf("n%d", i+1)
		args := []string{"serve", "--name", name, "--data", c.dir + "/" + name, "--http", web[i], "--peer", peers[i],
			"--expect", "3", "--durability", n.durability, "--memory", n.memory}
		if i > 0 {
			args = append(args, "--join", peers[0])
		}
		if err := c.startServer(name, args...); err != nil {
			return err
		}
	}
	bucket := client.Bucket{Name: "peers"}
	for i := range web {
		one, err := client.New(client.Config{Endpoints: web[i : i+1], Retries: -1})
		if err != nil {
			return err
		}
		defer one.Close()
		// The bucket keeps one value per key, so that objects do not grow by siblings. Every node
		// must have received this property before the first write.
		if err := c.retryUntilSuccess(ctx, func(ctx context.Context) error {
			if i == 0 {
				return one.SetProperties(ctx, bucket, map[string]any{"allow_mult": false})
			}
			props, err := one.Properties(ctx, bucket)
			if err == nil && props["allow_mult"] != false {
				err = fmt.Errorf("%s has not received the bucket's properties", web[i])
			}
			return err
		}); err != nil {
			return err
		}
	}
	shared, err := client.New(client.Config{Endpoints: web, Retries: -1})
	if err != nil {
		return err
	}
	c.closers = append(c.closers, func() error { shared.Close(); return nil })
	c.putMany = func(ctx context.Context, values map[string][]byte) error {
		return putBatch(ctx, shared, bucket, values)
	}
	if !n.goClient {
		c.configureLoad = func(l *load.Config, op string) {
			l.Access = load.Access{Targets: web, Bucket: bucket.Name, PutQuery: "w=2",
				GetQuery: map[string]string{getQuorum: "r=2", getOne: "r=1"}[op]}
		}
		return nil
	}
	c.configureLoad = func(l *load.Config, op string) {
		read := client.GetOptions{Quorum: client.Quorum{R: map[string]string{getQuorum: "2", getOne: "1"}[op]}}
		l.Connect = func(context.Context, int) (load.Operate, error) {
			return c.wrapOperation(func(ctx context.Context, key string, value []byte) (err error) {
				at := client.Key{Bucket: bucket.Name, Key: key}
				if op == put {
					_, err = shared.Put(ctx, at, client.Value{Body: value}, client.PutOptions{Quorum: client.Quorum{W: "2"}})
				} else {
					_, err = shared.Get(ctx, at, read)
				}
				return err
			}), nil
		}
	}
	return nil
}

// putBatch writes the values in one batch. It waits for all replicas, so that a bulk load leaves no
// hints.
func putBatch(ctx context.Context, to *client.Client, bucket client.Bucket, values map[string][]byte) error {
	var ops []client.BatchOp
	for key, value := range values {
		ops = append(ops, client.BatchOp{Kind: client.BatchPut, Key: key, Value: client.Value{Body: value}})
	}
	results, err := to.BatchDo(ctx, bucket, ops, client.BatchOptions{Quorum: client.Quorum{W: "all"}})
	for _, r := range results {
		if r.Err != nil {
			return r.Err
		}
	}
	return err
}
