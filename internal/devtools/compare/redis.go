package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"cartwheel/internal/base/socket"
	"cartwheel/internal/tools/bench/load"
)

// waitFor is how long WAIT may take for the replicas' acknowledgement. On a disk that others keep busy one
// fsync took more than 100 ms.
const waitFor = time.Second

func redisSystem() *system {
	return &system{
		name: "redis", program: "redis-server", debian: "redis-server", tail: true,
		setting: "1 primary, 2 replicas, appendonly yes, appendfsync always; its Go client, one connection per client",
		ops: []op{
			{put, "SET + WAIT 1", "fsynced by the primary and, with appendfsync always, by 1 replica; a failover can still lose " +
				"acknowledged writes; all writes on one primary"},
			{getQuorum, "GET from the primary", "the primary's copy: newest, except on a primary that was replaced and does not know it yet"},
		},
		start: startRedis,
	}
}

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
			"--repl-diskless-sync-delay", "0"} // of the start alone: replicas need not wait for each other
		if i > 0 {
			args = append(args, "--replicaof", host, primaryPort)
		}
		if err := c.launch(name, args...); err != nil {
			return err
		}
	}
	open := func(addr string) *redis.Client { // with one connection, which never repeats a request by itself
		one := redis.NewClient(&redis.Options{Addr: addr, PoolSize: 1, MaxRetries: -1, Dialer: socket.Dial})
		c.closers = append(c.closers, one.Close)
		return one
	}
	servers := []*redis.Client{open(addrs[0]), open(addrs[1]), open(addrs[2])}
	var clients []*redis.Client
	c.connect = func(l *load.Config, op string) {
		for len(clients) < l.Clients {
			clients = append(clients, open(addrs[0]))
		}
		l.Connect = func(_ context.Context, i int) (load.Operate, error) {
			return c.note(func(ctx context.Context, key string, value []byte) error {
				if op == put {
					return set(ctx, clients[i], key, value, 1)
				}
				err := clients[i].Get(ctx, key).Err()
				if errors.Is(err, redis.Nil) {
					err = load.ErrNotFound
				}
				return err
			}), nil
		}
	}
	return c.await(ctx, func(ctx context.Context) error {
		// A replica that has just copied its primary rewrites its log, and fsyncs nothing else meanwhile.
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
		return set(ctx, servers[0], "ready", nil, 2)
	})
}

// set writes a key and waits for so many replicas, in one round trip, as users would.
func set(ctx context.Context, to *redis.Client, key string, value []byte, replicas int) error {
	both := to.Pipeline()
	both.Set(ctx, key, value, 0)
	acknowledged := both.Do(ctx, "wait", replicas, waitFor.Milliseconds())
	if _, err := both.Exec(ctx); err != nil {
		return err
	}
	if n, err := acknowledged.Int(); err != nil || n < replicas {
		return errors.Join(fmt.Errorf("%d of %d replicas acknowledged in time", n, replicas), err)
	}
	return nil
}
