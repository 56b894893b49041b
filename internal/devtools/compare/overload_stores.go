package main

import (
	"context"
	"sync"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"cartwheel/internal/tools/bench/load"
)

// overloadSystems returns the systems that --overload can measure.
func overloadSystems() []*system {
	const setting = "N=3, R=2, W=2, durability=fsync, bucket with allow_mult=false; plain /v1 requests to all nodes in turn"
	etcd := etcdSystem()
	etcd.setting = "its Go client, with one gRPC connection per member, which it uses in turn"
	return []*system{
		{name: cartwheelName, isCartwheel: true, setting: setting},
		{name: noAdmissionName, isCartwheel: true, setting: setting},
		etcd,
	}
}

// overloadStore is what --overload needs from a store.
type overloadStore interface {
	failureStore
	// connectWithoutRetries returns a client for callGet and callPut, which uses all servers in turn.
	connectWithoutRetries(c *cluster) (caller, error)
}

func newOverloadStore(s *system) overloadStore {
	if s.isCartwheel {
		return &cartwheelStore{}
	}
	return &etcdStore{}
}

func (s *etcdStore) connectWithoutRetries(c *cluster) (caller, error) {
	// The client has no keepalive, which could close the connection to a member that is only busy.
	// MaxUnaryRetries includes the first attempt.
	db, err := clientv3.New(clientv3.Config{Endpoints: s.web, MaxUnaryRetries: 1, Logger: zap.NewNop(), MaxCallSendMsgSize: etcdRequestBytes})
	if err != nil {
		return nil, err
	}
	c.closers = append(c.closers, db.Close)

	keys := etcdRegisters{db}
	return func(ctx context.Context, op, key string, value []byte) (err error) {
		if op == callGet {
			_, err = keys.get(ctx, key)
		} else {
			_, err = keys.put(ctx, key, value)
		}
		return err
	}, nil
}

func (s *cartwheelStore) connectWithoutRetries(c *cluster) (caller, error) {
	pools := make([]connPool, len(s.web))
	for i := range pools {
		pools[i].access = load.Access{Targets: s.web[i : i+1], Bucket: failureBucket, V1: true, Timeout: requestTimeout}
		c.closers = append(c.closers, pools[i].close)
	}

	var calls atomic.Int64
	return func(ctx context.Context, op, key string, value []byte) error {
		next := calls.Add(1) % int64(len(pools))
		return pools[next].call(ctx, op, key, value)
	}, nil
}

// connPool gives each request to one node its own connection. It keeps every idle connection, so the
// highest number of concurrent requests bounds its size. It uses the minimal client of package load,
// because net/http would add two goroutines to each of thousands of connections.
type connPool struct {
	access load.Access

	mu   sync.Mutex
	idle []pooledConn
}

type pooledConn struct {
	client *load.Client
	ctx    context.Context
	close  context.CancelFunc // also interrupts a request
}

// call is a caller. If ctx ends first, it closes the connection, which is how HTTP/1.1 gives up.
func (p *connPool) call(ctx context.Context, op, key string, value []byte) (err error) {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	conn := p.take()
	keepOpen := context.AfterFunc(ctx, conn.close)

	if op == callGet {
		_, _, err = conn.client.Get(conn.ctx, key)
	} else {
		err = conn.client.Put(conn.ctx, key, value, nil)
	}
	if !keepOpen() {
		return ctx.Err()
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, conn)
	return err
}

func (p *connPool) take() pooledConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last := len(p.idle) - 1; last >= 0 {
		conn := p.idle[last]
		p.idle = p.idle[:last]
		return conn
	}

	ctx, cancel := context.WithCancel(context.Background())
	return pooledConn{p.access.Client(0), ctx, cancel}
}

// close closes all connections. No request may be in flight.
func (p *connPool) close() error {
	for _, conn := range p.idle {
		conn.client.Close()
	}
	return nil
}
