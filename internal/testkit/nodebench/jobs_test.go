//go:build unix

package nodebench

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/workload"
)

const (
	benchClients = 64
	benchKeys    = 2048
	benchBytes   = 1024
)

// target says where and how requests are sent. Jobs with equal targets use the same connections, so that a benchmark does
// not measure handshakes.
type target struct {
	Addrs         []string
	Bucket, Query string // The default bucket is "bench".
	TLS           bool
}

// job describes a number of requests, which the clients of "cartwheel bench" share.
type job struct {
	Target      target
	Put         bool
	WithContext bool // whether a PUT sends the context from the last GET of its key
	// Values, if not 0, is the number of values that a GET must return. The Go client then sends the GET, because a
	// load.Client does not ask for siblings as multipart/mixed.
	Values   int
	Requests int
	// The requests cycle through Keys keys that start at First. If Keys is 0, each request has its own key.
	First, Keys int
}

// jobRunner runs jobs in the client process.
type jobRunner struct {
	groups   map[string]*clientGroup // by target
	value    []byte                  // random bytes, from which all values are cut
	contexts sync.Map                // the context from the last GET, by key
}

// clientGroup holds the clients of one target.
type clientGroup struct {
	api      *client.Client
	clients  []*load.Client
	lastUsed time.Time
}

func newJobRunner() *jobRunner {
	sizes := workload.Sizes{Min: benchBytes, Max: benchBytes}
	value := sizes.Values(0).Next(workload.Rand(0, 0))
	return &jobRunner{groups: map[string]*clientGroup{}, value: slices.Concat(value, value[:benchSiblings])}
}

func newClientGroup(to target) (*clientGroup, error) {
	api, err := client.New(client.Config{Endpoints: to.Addrs, Retries: -1})
	if err != nil {
		return nil, err
	}
	access := load.Access{Targets: to.Addrs, Bucket: cmp.Or(to.Bucket, "bench"), GetQuery: to.Query, PutQuery: to.Query,
		N: 3, Timeout: time.Minute}
	if to.TLS {
		access.TLS = &tls.Config{InsecureSkipVerify: true} // These are the benchmark's own nodes.
	}
	g := &clientGroup{api: api}
	for i := range benchClients {
		g.clients = append(g.clients, access.Client(i))
	}
	return g, nil
}

// run sends the requests of a job, and returns the sum of their latencies.
func (r *jobRunner) run(j job) (latency time.Duration, err error) {
	name := fmt.Sprintf("%+v", j.Target)
	g := r.groups[name]
	if g == nil {
		if g, err = newClientGroup(j.Target); err != nil {
			return 0, err
		}
		r.groups[name] = g
	}
	if time.Since(g.lastUsed) > time.Minute { // Nodes close idle connections.
		for _, c := range g.clients {
			c.Close()
		}
	}
	var next, total atomic.Int64
	keys := int64(cmp.Or(j.Keys, j.Requests))
	err = concurrent.Each(context.Background(), len(g.clients), len(g.clients), func(_ context.Context, c int) error {
		for i := next.Add(1) - 1; i < int64(j.Requests); i = next.Add(1) - 1 {
			key, start := i%keys, time.Now()
			// Successive values of a key differ, because the Go client shows identical siblings as one value.
			value := r.value[i/keys%benchSiblings:][:benchBytes]
			if err := r.send(&j, g.api, g.clients[c], load.KeyName(int64(j.First)+key), value); err != nil {
				return err
			}
			total.Add(int64(time.Since(start)))
		}
		return nil
	})
	g.lastUsed = time.Now()
	return time.Duration(total.Load()), err
}

// send sends one request of a job, and checks the response.
func (r *jobRunner) send(j *job, api *client.Client, c *load.Client, key string, value []byte) error {
	ctx := context.Background() // Canceling ctx would close the connection.
	switch {
	case j.Put && j.WithContext:
		seen, ok := r.contexts.Load(key)
		if !ok {
			return fmt.Errorf("%s has no context, because it was not read before", key)
		}
		return c.Put(ctx, key, value, []byte(seen.(string)))
	case j.Put:
		return c.Put(ctx, key, value, nil)
	case j.Values > 0:
		o, err := api.Get(ctx, client.Key{Bucket: j.Target.Bucket, Key: key}, client.GetOptions{})
		if err != nil {
			return err
		}
		if r.contexts.Store(key, o.Context); len(o.Values) != j.Values {
			return fmt.Errorf("%s has %d values, want %d", key, len(o.Values), j.Values)
		}
		for _, v := range o.Values {
			if len(v.Body) != len(value) {
				return fmt.Errorf("a value of %s has %d bytes, want %d", key, len(v.Body), len(value))
			}
		}
		return nil
	}
	got, seen, err := c.Get(ctx, key)
	if r.contexts.Store(key, string(seen)); err == nil && len(got) != len(value) {
		return fmt.Errorf("%s has %d bytes, want %d", key, len(got), len(value))
	}
	return err
}
