package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
)

const cartwheelSource = "./cmd/cartwheel"

// baselineName names the system that runs the binary of --baseline.
const baselineName = "baseline"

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
	s := &system{
		name: name, source: cartwheelSource, measureTail: name == "cartwheel",
		setting: "3 nodes, N=3, durability=" + n.durability + ", memory=" + n.memory + ", bucket with allow_mult=false; " + clients,
		ops: []op{
			{put, "PUT W=2", acked + "; eventually consistent, not linearizable; of concurrent writes the last one wins " +
				"(allow_mult=false); no leader, any node accepts writes"},
			{getQuorum, "GET R=2", "newest of 2 of 3 replicas: with W=2 sees every acknowledged write, unless a fallback node " +
				"replaced an owner; not linearizable"},
			{getOne, "GET R=1", "reads from one replica, so the value may be stale"},
		},
		measureLargeValues: n.durability == "fsync" && n.memory == sharedMemory, start: n.start,
	}
	if n.durability == "fsync" && n.memory == sharedMemory {
		const written = "linearizable per key: accepted and fsynced by 2 of 3 replicas; no leader"
		s.ops = append(s.ops, op{readModifyWrite, "GET, PUT with context", "a bucket with the default properties (allow_mult=true, R=2, W=2): " +
			acked + "; a concurrent write is kept as a sibling, which the application must merge"})
		s.ops = append(s.ops, op{compareAndSet, "PUT If-Match", written}, op{create, "PUT If-None-Match", written},
			op{getLinearizable, "GET linearizable", "linearizable per key: 2 of 3 replicas have the same version"},
			op{putOneKey, "PUT, one key", written})
	}
	if n.goClient {
		s.ops = append(s.ops, op{putV1, "/v1 PUT W=2", "as PUT W=2, after a read with R=2; sent by net/http without a context or a request id"})
	}
	if name == "cartwheel" {
		s.setting += "; its Go client for batches"
		s.ops = append(s.ops, op{putBatch, "batch of PUT W=2", "as PUT W=2 for each key; not atomic"},
			op{getBatch, "batch of GET R=2", "as GET R=2 for each key; not a snapshot"})
	}
	return s
}

// launch starts the nodes, and returns their addresses for clients. It does not wait until they are ready.
func (n cartwheelConfig) launch(c *cluster, nodes int) ([]string, error) {
	ports, err := freePorts(2 * nodes)
	if err != nil {
		return nil, err
	}
	web, peers := ports[:nodes], ports[nodes:]
	for i := range web {
		name := fmt.Sprintf("n%d", i+1)
		args := []string{"serve", "--name", name, "--data", c.dir + "/" + name, "--http", web[i], "--peer", peers[i],
			"--expect", fmt.Sprint(nodes), "--durability", n.durability, "--memory", n.memory}
		if i > 0 {
			args = append(args, "--join", peers[0])
		}
		if err := c.startServer(name, args...); err != nil {
			return nil, err
		}
	}
	return web, nil
}

// start launches three nodes, configures the benchmark's bucket, and sets the cluster's
// configureLoad and putMany.
func (n cartwheelConfig) start(ctx context.Context, c *cluster) error {
	web, err := n.launch(c, 3)
	if err != nil {
		return err
	}
	bucket := client.Bucket{Name: "peers"}
	// The bucket keeps one value per key, so that objects do not grow by siblings.
	if err := c.setProperties(ctx, web, bucket, map[string]any{"allow_mult": false}); err != nil {
		return err
	}
	shared, err := client.New(client.Config{Endpoints: web, Retries: -1})
	if err != nil {
		return err
	}
	c.closers = append(c.closers, func() error { shared.Close(); return nil })
	c.putMany = cartwheelBatcher{shared, bucket, "all"}.put // A bulk load waits for all replicas, so that it leaves no hints.
	c.connectBatcher = func(int) batcher { return cartwheelBatcher{shared, bucket, "2"} }
	c.connectRegisters = func(ctx context.Context, i int) (registers, error) {
		if n.goClient {
			return goClientRegisters{shared, client.Bucket{Type: load.ConsistentType, Name: bucket.Name}}, nil
		}
		one := load.Access{Targets: web, Bucket: bucket.Name, Timeout: requestTimeout, Linearizable: true,
			GetQuery: load.LinearizableQuery, PutQuery: load.LinearizableQuery}.Client(i)
		return httpRegisters{one}, one.Connect(ctx)
	}
	c.connectUpdater = func(ctx context.Context, i int) (updater, error) {
		if n.goClient {
			return goClientUpdater(shared), nil
		}
		one := load.Access{Targets: web, Bucket: siblingsBucket, Timeout: requestTimeout}.Client(i)
		return httpUpdater(one), one.Connect(ctx)
	}
	if !n.goClient {
		c.configureLoad = func(l *load.Config, op string) {
			l.Access = load.Access{Targets: web, Bucket: bucket.Name, PutQuery: "w=2",
				GetQuery: map[string]string{getQuorum: "r=2", getOne: "r=1"}[op]}
		}
		return nil
	}
	plain := &http.Transport{MaxIdleConnsPerHost: math.MaxInt, IdleConnTimeout: requestTimeout}
	c.configureLoad = func(l *load.Config, op string) {
		read := client.GetOptions{Quorum: client.Quorum{R: map[string]string{getQuorum: "2", getOne: "1"}[op]}}
		l.Connect = func(_ context.Context, i int) (load.Operate, error) {
			return c.wrapOperation(func(ctx context.Context, key string, value []byte) (err error) {
				at := client.Key{Bucket: bucket.Name, Key: key}
				switch op {
				case put:
					_, err = shared.Put(ctx, at, client.Value{Body: value}, client.PutOptions{Quorum: client.Quorum{W: "2"}})
				case putV1:
					err = putPlainly(ctx, plain, "http://"+web[i%len(web)]+"/v1/buckets/"+bucket.Name+"/keys/"+key, value)
				default:
					_, err = shared.Get(ctx, at, read)
				}
				return err
			}), nil
		}
	}
	return nil
}

// putPlainly sends a PUT with net/http, because the Go client would add a request id, and the minimal client of package
// load would use less CPU time than etcd's client.
func putPlainly(ctx context.Context, transport *http.Transport, url string, value []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(value))
	if err != nil {
		return err
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusNoContent {
		err = load.StatusError(response.StatusCode)
	}
	return errors.Join(err, response.Body.Close())
}

// setProperties sets properties of a bucket, and waits until every node has received them.
func (c *cluster) setProperties(ctx context.Context, web []string, bucket client.Bucket, wanted map[string]any) error {
	for i := range web {
		one, err := client.New(client.Config{Endpoints: web[i : i+1], Retries: -1})
		if err != nil {
			return err
		}
		defer one.Close()
		if err := c.retryUntilSuccess(ctx, func(ctx context.Context) error {
			if i == 0 {
				return one.SetProperties(ctx, bucket, wanted)
			}
			props, err := one.Properties(ctx, bucket)
			for name, value := range wanted {
				if err == nil && props[name] != value {
					err = fmt.Errorf("%s has not received the bucket's property %s", web[i], name)
				}
			}
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// cartwheelBatcher sends batches through Cartwheel's Go client.
type cartwheelBatcher struct {
	client *client.Client
	bucket client.Bucket
	quorum string // R for reads, and W for writes
}

func (b cartwheelBatcher) get(ctx context.Context, keys []string) (values [][]byte, err error) {
	ops := make([]client.BatchOp, len(keys))
	for i, key := range keys {
		ops[i] = client.BatchOp{Kind: client.BatchGet, Key: key}
	}
	results, err := b.client.BatchDo(ctx, b.bucket, ops, client.BatchOptions{Quorum: client.Quorum{R: b.quorum}})
	for _, r := range results {
		if r.Err != nil {
			return nil, r.Err
		}
		for _, value := range r.Object.Values {
			values = append(values, value.Body)
		}
	}
	return values, err
}

func (b cartwheelBatcher) put(ctx context.Context, values map[string][]byte) error {
	ops := make([]client.BatchOp, 0, len(values))
	for key, value := range values {
		ops = append(ops, client.BatchOp{Kind: client.BatchPut, Key: key, Value: client.Value{Body: value}})
	}
	results, err := b.client.BatchDo(ctx, b.bucket, ops, client.BatchOptions{Quorum: client.Quorum{W: b.quorum}})
	for _, r := range results {
		if r.Err != nil {
			return r.Err
		}
	}
	return err
}

// siblingsBucket has the default properties, so it keeps concurrent writes as siblings.
const siblingsBucket = "peers-default"

// httpUpdater performs read-modify-write over a plain HTTP/1.1 connection.
func httpUpdater(c *load.Client) updater {
	return func(ctx context.Context, key string, value []byte) error {
		_, vclock, err := c.Get(ctx, key)
		if err != nil && !errors.Is(err, load.ErrNotFound) && err != load.StatusError(http.StatusMultipleChoices) {
			return err
		}
		return c.Put(ctx, key, value, vclock)
	}
}

// goClientUpdater performs read-modify-write through Cartwheel's Go client.
func goClientUpdater(c *client.Client) updater {
	return func(ctx context.Context, key string, value []byte) error {
		at, options := client.Key{Bucket: siblingsBucket, Key: key}, client.PutOptions{}
		if obj, err := c.Get(ctx, at, client.GetOptions{}); err == nil {
			options.Context = obj.Context
		} else if !errors.Is(err, client.ErrNotFound) {
			return err
		}
		_, err := c.Put(ctx, at, client.Value{Body: value}, options)
		return err
	}
}

// httpRegisters uses Cartwheel's linearizable keys over a plain HTTP/1.1 connection.
type httpRegisters struct{ *load.Client }

func (r httpRegisters) get(ctx context.Context, key string) (uint64, error) {
	_, _, err := r.Get(ctx, key)
	return r.Version(), err
}

func (r httpRegisters) put(ctx context.Context, key string, value []byte) (uint64, error) {
	err := r.Put(ctx, key, value, nil)
	return r.Version(), err
}

func (r httpRegisters) putIf(ctx context.Context, key string, value []byte, version uint64) (uint64, error) {
	err := r.PutIf(ctx, key, value, version)
	return r.Version(), err
}

// goClientRegisters uses Cartwheel's linearizable keys through its Go client.
type goClientRegisters struct {
	*client.Client
	bucket client.Bucket
}

func (r goClientRegisters) get(ctx context.Context, key string) (uint64, error) {
	return versionOf(r.Get(ctx, r.bucket.Key(key), client.GetOptions{Quorum: client.Quorum{Consistency: client.ConsistencyLinearizable}}))
}

func (r goClientRegisters) put(ctx context.Context, key string, value []byte) (uint64, error) {
	options := client.PutOptions{Quorum: client.Quorum{Consistency: client.ConsistencyLinearizable}}
	return versionOf(r.Put(ctx, r.bucket.Key(key), client.Value{Body: value}, options))
}

func (r goClientRegisters) putIf(ctx context.Context, key string, value []byte, version uint64) (uint64, error) {
	options := client.PutOptions{Conditions: client.Conditions{IfVersion: version, IfAbsent: version == 0}}
	return versionOf(r.Put(ctx, r.bucket.Key(key), client.Value{Body: value}, options))
}

func versionOf(obj *client.Object, err error) (uint64, error) {
	if err != nil {
		return 0, err
	}
	return obj.Version, nil
}
