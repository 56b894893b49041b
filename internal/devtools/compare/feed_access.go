package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"sync"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
)

// writeFunc writes one key.
type writeFunc func(ctx context.Context, key string, value []byte) error

// feedAccess writes to a system and watches it. A watcher receives whole values, because etcd always sends them, and
// decodes no more of an event than its protocol requires.
type feedAccess interface {
	// enable prepares the keys that are watched.
	enable(ctx context.Context, c *cluster) error
	// canBeOff reports whether the system also has keys whose changes it does not log.
	canBeOff() bool
	// writer returns the i-th client, for the keys that are logged or for those that are not.
	writer(ctx context.Context, i int, logged bool) (writeFunc, error)
	// watch runs the i-th watcher until it fails or ctx is done. It calls ready, possibly more than once, when later
	// writes will have events.
	watch(ctx context.Context, i int, ready func(), receive func(value []byte) error) error
}

const (
	feedBucket = "peers-feed"
	// watchBufferBytes is the size of a read from a connection, and equals the default of gRPC.
	watchBufferBytes = 32 << 10
)

// cartwheelFeed uses one plain HTTP/1.1 connection for each writer and each watcher.
type cartwheelFeed struct {
	targets     []string
	plainBucket string
}

func (cartwheelFeed) canBeOff() bool { return true }

func (f cartwheelFeed) enable(ctx context.Context, c *cluster) error {
	return c.setProperties(ctx, f.targets, client.Bucket{Name: feedBucket}, map[string]any{"allow_mult": false, "changes": "1h"})
}

func (f cartwheelFeed) writer(ctx context.Context, i int, logged bool) (writeFunc, error) {
	access := load.Access{Targets: f.targets, Bucket: f.plainBucket, PutQuery: "w=2", Timeout: requestTimeout}
	if logged {
		access.Bucket = feedBucket
	}
	one := access.Client(i)
	return func(ctx context.Context, key string, value []byte) error { return one.Put(ctx, key, value, nil) }, one.Connect(ctx)
}

func (f cartwheelFeed) watch(ctx context.Context, i int, ready func(), receive func([]byte) error) error {
	target := f.targets[i%len(f.targets)]
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // The pending read reports the end.
	if _, err := fmt.Fprintf(conn, "GET /buckets/%s/changes?values=true HTTP/1.1\r\nHost: %s\r\n\r\n", feedBucket, target); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReaderSize(conn, watchBufferBytes), nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		text, err := io.ReadAll(io.LimitReader(response.Body, 1<<10))
		return errors.Join(fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(text)), err)
	}
	return readFeedLines(response.Body, ready, receive)
}

// readFeedLines reads a change feed whose values need no escaping.
func readFeedLines(body io.Reader, ready func(), receive func([]byte) error) error {
	lines := bufio.NewScanner(body)
	lines.Buffer(make([]byte, watchBufferBytes), 2<<20)
	for lines.Scan() {
		line := lines.Bytes()
		if bytes.HasPrefix(line, []byte(`{"cursor":`)) {
			ready()
			continue
		}
		_, value, ok := bytes.Cut(line, []byte(`"value":"`))
		if !ok {
			return errors.Join(fmt.Errorf("the feed has sent %.300s", line), lines.Err())
		}
		if err := receive(value); err != nil {
			return err
		}
	}
	return errors.Join(errors.New("the feed has ended"), lines.Err())
}

// etcdFeed gives each watcher a gRPC stream, without the goroutines and channels of etcd's Go client.
type etcdFeed struct {
	mu   sync.Mutex                            // guards the calls of open
	open func(i int) (*clientv3.Client, error) // returns the connection of the i-th client
}

func (*etcdFeed) canBeOff() bool { return false }

func (*etcdFeed) enable(context.Context, *cluster) error { return nil }

func (f *etcdFeed) client(i int) (*clientv3.Client, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.open(i)
}

func (f *etcdFeed) writer(_ context.Context, i int, _ bool) (writeFunc, error) {
	one, err := f.client(i)
	return func(ctx context.Context, key string, value []byte) error {
		_, err := one.Put(ctx, key, string(value))
		return err
	}, err
}

func (f *etcdFeed) watch(ctx context.Context, i int, ready func(), receive func([]byte) error) error {
	one, err := f.client(i)
	if err != nil {
		return err
	}
	stream, err := etcdserverpb.NewWatchClient(one.ActiveConnection()).Watch(ctx, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return err
	}
	allKeys := &etcdserverpb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	if err := stream.Send(&etcdserverpb.WatchRequest{RequestUnion: &etcdserverpb.WatchRequest_CreateRequest{CreateRequest: allKeys}}); err != nil {
		return err
	}
	for {
		response, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case response.Canceled:
			return fmt.Errorf("etcd has canceled the watch: %s", response.CancelReason)
		case response.Created:
			ready()
		}
		for _, event := range response.Events {
			if err := receive(event.Kv.Value); err != nil {
				return err
			}
		}
	}
}
