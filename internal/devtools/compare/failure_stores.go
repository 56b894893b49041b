package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
)

// failureStore is what --failures needs from a store. The cluster closes all clients that the methods open.
type failureStore interface {
	setting() string
	reportedOps() []string
	// start launches the servers, and waits until they serve requests.
	start(ctx context.Context, c *cluster, nodes int) error
	// connect returns a new Go client that knows all servers.
	connect(c *cluster) (caller, error)
	// checkHealth returns nil if an operator may stop a server.
	checkHealth(ctx context.Context) error
	// findServer returns the index of a server with the role. Every server has the empty role.
	findServer(ctx context.Context, role string) (int, error)
}

func newFailureStore(s *system) failureStore {
	if s.isCartwheel {
		return &cartwheelStore{}
	}
	return &etcdStore{}
}

// failureBucket is the name of the ordinary bucket, and of the buckets for counters and linearizable keys.
const failureBucket = "peers"

type cartwheelStore struct {
	web   []string
	admin *client.Client
}

func (*cartwheelStore) setting() string {
	return "N=3, R=2, W=2, durability=fsync, bucket with allow_mult=false; its default Go client, which knows all nodes"
}

func (*cartwheelStore) reportedOps() []string {
	return []string{callGet, callPut, callCounter, callCAS}
}

func (s *cartwheelStore) start(ctx context.Context, c *cluster, nodes int) (err error) {
	if s.web, err = launchCartwheel(c, nodes); err != nil {
		return err
	}
	if s.admin, err = s.open(c); err != nil {
		return err
	}
	return c.configureBuckets(ctx, s.web, failureBucket)
}

func (s *cartwheelStore) open(c *cluster) (*client.Client, error) {
	db, err := client.New(client.Config{Endpoints: s.web})
	if err == nil {
		c.closers = append(c.closers, func() error { db.Close(); return nil })
	}
	return db, err
}

func (s *cartwheelStore) connect(c *cluster) (caller, error) {
	db, err := s.open(c)
	values, counters := client.Bucket{Name: failureBucket}, client.Bucket{Type: "counters", Name: failureBucket}
	linearizable := goClientRegisters{db, client.Bucket{Type: load.ConsistentType, Name: failureBucket}}
	return func(ctx context.Context, op, key string, value []byte) (err error) {
		switch op {
		case callGet:
			_, err = db.Get(ctx, values.Key(key), client.GetOptions{})
		case callPut:
			_, err = db.Put(ctx, values.Key(key), client.Value{Body: value}, client.PutOptions{AddSibling: true})
		case callCounter:
			_, err = db.Increment(ctx, counters.Key(key), 1, client.ApplyOptions{})
		case callCAS:
			var version uint64
			if version, err = linearizable.get(ctx, key); err == nil || errors.Is(err, client.ErrNotFound) {
				_, err = linearizable.putIf(ctx, key, value, version)
			}
		}
		return err
	}, err
}

func (s *cartwheelStore) checkHealth(ctx context.Context) error {
	status, err := s.admin.Cluster(ctx)
	if err == nil && status.Verdict.State != "well" {
		return errors.New(status.Verdict.Text)
	}
	return err
}

// findServer returns the first node, which a client that prefers its first endpoint would miss most.
func (*cartwheelStore) findServer(context.Context, string) (int, error) { return 0, nil }

const (
	etcdKeepAlive        = 10 * time.Second // gRPC permits no shorter interval
	etcdKeepAliveTimeout = time.Second
)

type etcdStore struct {
	web     []string
	members []*clientv3.Client // each of these clients knows only one member
}

func (*etcdStore) setting() string {
	return fmt.Sprintf("its Go client, which knows all members, with a keepalive of %v and a keepalive timeout of %v", etcdKeepAlive, etcdKeepAliveTimeout)
}

func (*etcdStore) reportedOps() []string { return []string{callGet, callPut, callCAS} }

func (s *etcdStore) start(ctx context.Context, c *cluster, nodes int) (err error) {
	if s.web, err = launchEtcd(c, nodes); err != nil {
		return err
	}
	// The health checks should notice a started member at once.
	reconnect := grpc.WithConnectParams(grpc.ConnectParams{
		Backoff: backoff.Config{BaseDelay: pollInterval, Multiplier: 1, MaxDelay: pollInterval}, MinConnectTimeout: requestTimeout})
	for i := range s.web {
		member, err := openEtcd(c, s.web[i:i+1], reconnect)
		if err != nil {
			return err
		}
		s.members = append(s.members, member)
	}
	return c.retryUntilSuccess(ctx, s.checkHealth)
}

func openEtcd(c *cluster, endpoints []string, options ...grpc.DialOption) (*clientv3.Client, error) {
	db, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialOptions: options, Logger: zap.NewNop(), MaxCallSendMsgSize: etcdRequestBytes,
		DialKeepAliveTime: etcdKeepAlive, DialKeepAliveTimeout: etcdKeepAliveTimeout})
	if err == nil {
		c.closers = append(c.closers, db.Close)
	}
	return db, err
}

func (s *etcdStore) connect(c *cluster) (caller, error) {
	db, err := openEtcd(c, s.web)
	keys := etcdRegisters{db}
	return func(ctx context.Context, op, key string, value []byte) (err error) {
		switch op {
		case callGet:
			_, err = keys.get(ctx, key)
		case callPut:
			_, err = keys.put(ctx, key, value)
		case callCounter: // etcd has no counters. A small write keeps its total rate equal to Cartwheel's.
			_, err = keys.put(ctx, "c-"+key, []byte("1"))
		case callCAS:
			err = keys.update(ctx, "r-"+key, value)
		}
		return err
	}, err
}

// checkHealth reads from every member, as "etcdctl endpoint health" does.
func (s *etcdStore) checkHealth(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callDeadline)
	defer cancel()
	for _, member := range s.members {
		if _, err := member.Get(ctx, "health"); err != nil {
			return err
		}
	}
	return nil
}

func (s *etcdStore) findServer(ctx context.Context, role string) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for i, member := range s.members {
		status, err := member.Status(ctx, s.web[i])
		if err != nil {
			return 0, fmt.Errorf("ask %s for its role: %w", s.web[i], err)
		}
		if (status.Leader == status.Header.MemberId) == (role == roleLeader) {
			return i, nil
		}
	}
	return 0, fmt.Errorf("no member is a %s", role)
}
