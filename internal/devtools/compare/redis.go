package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"cartwheel/internal/tools/bench/load"
)

// replicaAckTimeout limits how long Redis's WAIT command waits for the replicas. On a busy disk, a
// single fsync has taken more than 100 ms.
const replicaAckTimeout = time.Second

// redisSystem describes how to start and measure a Redis primary with two replicas.
func redisSystem() *system {
	return &system{
		name: redisName, program: "redis-server", debianPackage: "redis-server",
		setting: "1 primary, 2 replicas, appendonly yes, appendfsync always; its Go client, one connection per client",
		ops: []op{
			{put, "SET + WAIT 1", "fsynced by the primary and, with appendfsync always, by 1 replica; a failover can still lose " +
				"acknowledged writes; all writes on one primary"},
			{getQuorum, "GET from the primary", "the primary's copy: newest, except on a primary that was replaced and does not know it yet"},
			{putBatch, "pipeline of SET + one WAIT 1", "as SET + WAIT 1 for each key; not atomic"},
			{getBatch, "pipeline of GET", "as GET from the primary for each key; not a snapshot"},
		},
		start: startRedis,
	}
}

// startRedis launches a Redis primary with two replicas, sets c.configureLoad, and waits until both
// replicas acknowledge writes.
func startRedis(ctx context.Context, c *cluster) error {
	addrs, err := freePorts(3)
	if err != nil {
		return err
	}
	host, primaryPort, err := net.SplitHostPort(addrs[0])
	if err != nil {
		return err
	}
	for i, addr := range addrs {
		name := fmt.Sprintf("r%d", i+1)
		dir := filepath.Join(c.dir, name)
		if err := os.Mkdir(dir, 0o700); err != nil {
			return err
		}
		args := []string{"--bind", host, "--port", strings.TrimPrefix(addr, host+":"), "--dir", dir, "--appendonly", "yes",
			"--appendfsync", "always",
			// This setting affects only the start: the first replica does not wait for the second.
			"--repl-diskless-sync-delay", "0"}
		if i > 0 {
			args = append(args, "--replicaof", host, primaryPort)
		}
		if err := c.startServer(name, args...); err != nil {
			return err
		}
	}
	// Each client has one connection and never retries a request.
	open := func(addr string) *redis.Client {
		one := redis.NewClient(&redis.Options{Addr: addr, PoolSize: 1, MaxRetries: -1})
		c.closers = append(c.closers, one.Close)
		return one
	}
	servers := []*redis.Client{open(addrs[0]), open(addrs[1]), open(addrs[2])}
	var clients []*redis.Client
	var mu sync.Mutex // The clients of a load connect concurrently.
	connect := func(i int) *redis.Client {
		mu.Lock()
		defer mu.Unlock()
		for len(clients) <= i {
			clients = append(clients, open(addrs[0]))
		}
		return clients[i]
	}
	c.configureLoad = func(l *load.Config, op string) {
		l.Connect = func(_ context.Context, i int) (load.Operate, error) {
			primary := connect(i)
			return c.wrapOperation(func(ctx context.Context, key string, value []byte) error {
				if op == put {
					return setAndWait(ctx, primary, key, value, 1)
				}
				err := primary.Get(ctx, key).Err()
				if errors.Is(err, redis.Nil) {
					err = load.ErrNotFound
				}
				return err
			}), nil
		}
	}
	c.connectBatcher = func(i int) batcher { return redisBatcher{connect(i)} }
	return c.retryUntilSuccess(ctx, func(ctx context.Context) error {
		// After its initial sync, a replica rewrites its log and does not fsync other writes until
		// it has finished.
		for _, s := range servers {
			info, err := s.Info(ctx, "persistence").Result()
			if err != nil {
				return err
			}
			if !strings.Contains(info, "aof_rewrite_in_progress:0") || !strings.Contains(info, "aof_rewrite_scheduled:0") ||
				!strings.Contains(info, "loading:0") {
				return errors.New("a server is still loading or rewriting its log")
			}
		}
		return setAndWait(ctx, servers[0], "ready", nil, 2)
	})
}

// redisBatcher sends each batch as one pipeline, which fails if any of its commands fails.
type redisBatcher struct{ *redis.Client }

func (b redisBatcher) put(ctx context.Context, values map[string][]byte) error {
	pipeline := b.Pipeline()
	for key, value := range values {
		pipeline.Set(ctx, key, value, 0)
	}
	return execAndWait(ctx, pipeline, 1)
}

func (b redisBatcher) get(ctx context.Context, keys []string) (values [][]byte, err error) {
	pipeline := b.Pipeline()
	replies := make([]*redis.StringCmd, len(keys))
	for i, key := range keys {
		replies[i] = pipeline.Get(ctx, key)
	}
	if _, err := pipeline.Exec(ctx); err != nil {
		return nil, err
	}
	for _, reply := range replies {
		value, err := reply.Bytes()
		if err != nil {
			return nil, err
		}
		values = append(values, value)
	}
	return values, nil
}

// setAndWait writes a key and waits until the given number of replicas acknowledge it. It pipelines
// both commands in one round trip, as an application would.
func setAndWait(ctx context.Context, to *redis.Client, key string, value []byte, replicas int) error {
	pipeline := to.Pipeline()
	pipeline.Set(ctx, key, value, 0)
	return execAndWait(ctx, pipeline, replicas)
}

// execAndWait runs a pipeline of writes, followed by a wait for the given number of replicas.
func execAndWait(ctx context.Context, pipeline redis.Pipeliner, replicas int) error {
	acknowledged := pipeline.Do(ctx, "wait", replicas, replicaAckTimeout.Milliseconds())
	if _, err := pipeline.Exec(ctx); err != nil {
		return err
	}
	if n, err := acknowledged.Int(); err != nil || n < replicas {
		return errors.Join(fmt.Errorf("%d of %d replicas acknowledged in time", n, replicas), err)
	}
	return nil
}
