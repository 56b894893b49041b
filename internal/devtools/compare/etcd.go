package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"cartwheel/internal/tools/bench/load"
)

// etcdSystem returns a three-member etcd cluster. All clients of a member use one Go client, and
// therefore one connection. Applications use etcd that way, and it is cheaper for both sides than a
// connection per client.
func etcdSystem() *system {
	const written = "fsynced in the raft log of 2 of 3 members and applied; linearizable, one order for all keys; needs a leader"
	const confirmed = "linearizable: a majority has confirmed that nothing newer is committed"
	return &system{
		name: etcdName, program: "etcd", debianPackage: "etcd-server",
		setting: "3 members; its Go client, one connection per member, shared by the clients and used equally",
		ops: []op{
			{put, "put", written},
			{putUncompacted, "put, history kept", written},
			{getQuorum, "get (linearizable)", confirmed},
			{compareAndSet, "txn on mod revision", written},
			{create, "txn on create revision", written},
			{getLinearizable, "range (linearizable)", confirmed},
			{putOneKey, "put, one key", written},
			{putBatch, "txn of puts", "as put, and atomic"},
			{getBatch, "txn of gets", "a linearizable snapshot"},
		},
		start: startEtcd,
	}
}

// etcdRequestBytes has room for the largest value.
const etcdRequestBytes = 8 << 20

// launchEtcd starts the members, and returns their addresses for clients. It does not wait until they are ready.
func launchEtcd(c *cluster, nodes int) ([]string, error) {
	ports, err := freePorts(2 * nodes)
	if err != nil {
		return nil, err
	}
	web, peers := ports[:nodes], ports[nodes:]
	var members []string
	for i, addr := range peers {
		members = append(members, fmt.Sprintf("e%d=http://%s", i+1, addr))
	}
	for i := range web {
		name := fmt.Sprintf("e%d", i+1)
		args := []string{"--name", name, "--data-dir", c.dir + "/" + name,
			"--listen-client-urls", "http://" + web[i], "--advertise-client-urls", "http://" + web[i],
			"--listen-peer-urls", "http://" + peers[i], "--initial-advertise-peer-urls", "http://" + peers[i],
			"--initial-cluster", strings.Join(members, ","), "--initial-cluster-state", "new",
			"--quota-backend-bytes", fmt.Sprint(8 << 30)}
		if c.raisedValueLimit > 0 {
			args = append(args, "--max-request-bytes", fmt.Sprint(etcdRequestBytes))
		}
		if err := c.startServer(name, args...); err != nil {
			return nil, err
		}
	}
	return web, nil
}

// startEtcd launches three etcd members, waits until each serves reads, and sets c.configureLoad
// and c.putMany.
func startEtcd(ctx context.Context, c *cluster) error {
	web, err := launchEtcd(c, 3)
	if err != nil {
		return err
	}
	var opened []*clientv3.Client // one for each member
	for _, address := range web {
		one, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://" + address}, DialTimeout: requestTimeout, MaxCallSendMsgSize: etcdRequestBytes})
		if err != nil {
			return err
		}
		opened = append(opened, one)
		c.closers = append(c.closers, one.Close)
		if err := c.retryUntilSuccess(ctx, func(ctx context.Context) error { _, err := one.Get(ctx, "ready"); return err }); err != nil {
			return err
		}
	}
	c.putMany = etcdBatcher{opened[0]}.put
	c.compactHistory = func(ctx context.Context) error {
		latest, err := opened[0].Get(ctx, "ready")
		if err == nil {
			_, err = opened[0].Compact(ctx, latest.Header.Revision, clientv3.WithCompactPhysical())
		}
		return err
	}
	c.connectBatcher = func(i int) batcher { return etcdBatcher{opened[i%len(web)]} }
	c.connectRegisters = func(i int) registers { return etcdRegisters{opened[i%len(web)]} }
	c.configureLoad = func(l *load.Config, op string) {
		l.Connect = func(_ context.Context, i int) (load.Operate, error) {
			member := opened[i%len(web)]
			return c.wrapOperation(func(ctx context.Context, key string, value []byte) error {
				if op == put || op == putUncompacted {
					_, err := member.Put(ctx, key, string(value))
					return err
				}
				found, err := member.Get(ctx, key)
				if err == nil && len(found.Kvs) != 1 {
					err = load.ErrNotFound
				}
				return err
			}), nil
		}
	}
	return nil
}

// etcdBatcher sends each batch as one transaction.
type etcdBatcher struct{ clientv3.KV }

func (b etcdBatcher) put(ctx context.Context, values map[string][]byte) error {
	ops := make([]clientv3.Op, 0, len(values))
	for key, value := range values {
		ops = append(ops, clientv3.OpPut(key, string(value)))
	}
	result, err := b.Txn(ctx).Then(ops...).Commit()
	if err == nil && len(result.Responses) != len(ops) {
		err = fmt.Errorf("a transaction of %d puts returned %d results", len(ops), len(result.Responses))
	}
	return err
}

func (b etcdBatcher) get(ctx context.Context, keys []string) (values [][]byte, err error) {
	ops := make([]clientv3.Op, len(keys))
	for i, key := range keys {
		ops[i] = clientv3.OpGet(key)
	}
	result, err := b.Txn(ctx).Then(ops...).Commit()
	if err != nil {
		return nil, err
	}
	for _, response := range result.Responses {
		for _, found := range response.GetResponseRange().GetKvs() {
			values = append(values, found.Value)
		}
	}
	return values, nil
}

// etcdRegisters uses the modification revision of a key as its version.
type etcdRegisters struct{ clientv3.KV }

func (r etcdRegisters) get(ctx context.Context, key string) (uint64, error) {
	found, err := r.Get(ctx, key)
	if err != nil {
		return 0, err
	}
	if len(found.Kvs) != 1 {
		return 0, load.ErrNotFound
	}
	return uint64(found.Kvs[0].ModRevision), nil
}

// update reads a key, which may have no value, and writes it on the version that was read.
func (r etcdRegisters) update(ctx context.Context, key string, value []byte) error {
	version, err := r.get(ctx, key)
	if err == nil || errors.Is(err, load.ErrNotFound) {
		_, err = r.putIf(ctx, key, value, version)
	}
	return err
}

func (r etcdRegisters) put(ctx context.Context, key string, value []byte) (uint64, error) {
	written, err := r.Put(ctx, key, string(value))
	if err != nil {
		return 0, err
	}
	return uint64(written.Header.Revision), nil
}

func (r etcdRegisters) putIf(ctx context.Context, key string, value []byte, version uint64) (uint64, error) {
	revision := clientv3.ModRevision(key)
	if version == 0 {
		revision = clientv3.CreateRevision(key)
	}
	written, err := r.Txn(ctx).If(clientv3.Compare(revision, "=", int64(version))).Then(clientv3.OpPut(key, string(value))).Commit()
	if err != nil {
		return 0, err
	}
	if !written.Succeeded {
		return 0, load.StatusError(http.StatusPreconditionFailed)
	}
	return uint64(written.Header.Revision), nil
}
