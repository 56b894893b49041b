package main

import (
	"context"
	"net"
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

	mu     sync.Mutex
	idle   []*pooledConn
	closed []*pooledConn // kept for their buffers, and used only if no connection is idle
}

// pooledConn is a client, and its latest connection.
type pooledConn struct {
	net.Conn
	client *load.Client
	isOpen bool
}

func (c *pooledConn) Close() error {
	c.isOpen = false
	return c.Conn.Close()
}

// connect dials unless the connection is open. Only the dial ends with ctx.
func (c *pooledConn) connect(ctx context.Context, address string) (err error) {
	if c.isOpen {
		return nil
	}
	dialer := net.Dialer{KeepAlive: -1} // Keepalives would cost four more system calls.
	c.Conn, err = dialer.DialContext(ctx, "tcp", address)
	c.isOpen = err == nil
	return err
}

// call is a caller. If ctx ends first, it closes the connection, which is how HTTP/1.1 gives up.
func (p *connPool) call(ctx context.Context, op, key string, value []byte) (err error) {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	conn := p.take()
	defer p.giveBack(conn)
	if err := conn.connect(ctx, p.access.Targets[0]); err != nil {
		return err
	}

	socket := conn.Conn
	keepOpen := context.AfterFunc(ctx, func() { socket.Close() })
	// The client would bind its connection to the context, but the connection outlives the request.
	if op == callGet {
		_, _, err = conn.client.Get(context.Background(), key)
	} else {
		err = conn.client.Put(context.Background(), key, value, nil)
	}

	if !keepOpen() {
		conn.client.Close()
		return ctx.Err()
	}
	return err
}

func (p *connPool) take() *pooledConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, list := range []*[]*pooledConn{&p.idle, &p.closed} {
		if last := len(*list) - 1; last >= 0 {
			conn := (*list)[last]
			*list = (*list)[:last]
			return conn
		}
	}

	conn := &pooledConn{}
	access := p.access
	access.Dial = func(context.Context, string, string) (net.Conn, error) { return conn, nil }
	conn.client = access.Client(0)
	return conn
}

func (p *connPool) giveBack(conn *pooledConn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if conn.isOpen {
		p.idle = append(p.idle, conn)
	} else {
		p.closed = append(p.closed, conn)
	}
}

// close closes all connections. No request may be in flight.
func (p *connPool) close() error {
	for _, conn := range p.idle {
		conn.client.Close()
	}
	return nil
}
