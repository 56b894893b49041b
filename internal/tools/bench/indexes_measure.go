package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/tools/bench/load"
)

// A request is one operation of a client, which may use the client's connection.
type request func(context.Context, *load.Client) error

func (b documentBucket) put(ctx context.Context, c *load.Client) error {
	key := rand.Int64N(b.keys)
	return c.Put(ctx, load.KeyName(key), b.document(key), nil)
}

func (b documentBucket) get(ctx context.Context, c *load.Client) error {
	_, _, err := c.Get(ctx, load.KeyName(rand.Int64N(b.keys)))
	return err
}

func (b documentBucket) getOrPut(ctx context.Context, c *load.Client) error {
	if rand.IntN(2) == 0 {
		return b.get(ctx, c)
	}
	return b.put(ctx, c)
}

// requestCost holds the requests per second of a load, and the CPU time of all nodes for each request.
type requestCost struct{ rate, cpuMicros float64 }

// measureCost warms up and then measures one round of a load. The rounds share the configured durations.
func (x *indexRun) measureCost(ctx context.Context, b documentBucket, clients int, rounds time.Duration, send request) (cost requestCost, err error) {
	for _, duration := range []time.Duration{x.cfg.WarmUp, x.cfg.For} {
		end := time.Now().Add(duration / rounds)
		if cost, err = x.repeat(ctx, b, clients, func() bool { return time.Now().After(end) }, send); err != nil {
			break
		}
	}
	return cost, err
}

// repeat makes each client send requests, at least one, until isDone returns true.
func (x *indexRun) repeat(ctx context.Context, b documentBucket, clients int, isDone func() bool, send request) (requestCost, error) {
	var count atomic.Int64
	access := x.cfg.bucketAccess(x.plan.addresses, b.Name)
	access.Rotation = access.NewRotation()
	before, start := x.meter.takeSample(ctx), time.Now()
	err := concurrent.Each(ctx, clients, clients, func(ctx context.Context, i int) error {
		c := access.Client(i)
		defer c.Close()
		for done := false; !done; done = isDone() {
			if err := send(ctx, c); err != nil {
				return err
			}
			count.Add(1)
		}
		return nil
	})
	if err != nil {
		return requestCost{}, err
	}
	requests := float64(count.Load())
	cost := requestCost{rate: requests / time.Since(start).Seconds()}
	for i, after := range x.meter.takeSample(ctx).nodes {
		if after == nil || before.nodes[i] == nil {
			return cost, fmt.Errorf("the metrics of %s cannot be read", x.meter.nodes[i].Name)
		}
		cost.cpuMicros += 1e6 * cpuSecondsBetween(before.nodes[i], after) / requests
	}
	return cost, nil
}

// measureMemory compares how much the resident memory of any node grows during a streamed query over
// all keys, and during a streamed query with 1,000 hits.
func (x *indexRun) measureMemory(ctx context.Context, b documentBucket) error {
	x.setPhase("measuring the memory for streamed queries")
	var growth [2]float64
	for i, hits := range []int64{SmallBucketKeys, b.keys} {
		var finished atomic.Bool
		before := x.meter.takeSample(ctx)
		if err := concurrent.Each(ctx, 2, 2, func(ctx context.Context, role int) error {
			if role == 0 {
				defer finished.Store(true)
				return x.streamQuery(ctx, b, hits)
			}
			for last := false; !last && timeutil.Sleep(ctx, pollInterval) == nil; {
				last = finished.Load()
				for n, now := range x.meter.takeSample(ctx).nodes {
					if start := before.nodes[n][metricRSS]; start > 0 {
						growth[i] = max(growth[i], (now[metricRSS]-start)/(1<<20))
					}
				}
			}
			return nil
		}); err != nil {
			return err
		}
	}
	x.record(fmt.Sprintf("Memory growth for a stream of %d hits, to 1000 hits", b.keys), "MiB", growth[1], growth[0], "")
	return nil
}

// streamQuery reads the first keys of a bucket in one streamed query, and checks their number.
func (x *indexRun) streamQuery(ctx context.Context, b documentBucket, hits int64) error {
	access := x.cfg.bucketAccess(x.plan.addresses, b.Name)
	access.Timeout = time.Hour
	web := access.HTTPClient()
	defer web.CloseIdleConnections()
	address := fmt.Sprintf("%s/buckets/%s/index/id_int/0/%d?stream=true", access.URL(access.Targets[0]), url.PathEscape(b.Name), hits-1)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return err
	}
	resp, err := web.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, params, err := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if err != nil || params["boundary"] == "" {
		return fmt.Errorf("the query returned %s instead of a stream", resp.Status)
	}
	parts, received := multipart.NewReader(resp.Body, params["boundary"]), int64(0)
	for {
		var chunk struct {
			Keys  []string `json:"keys"`
			Error string   `json:"error"`
		}
		part, err := parts.NextPart()
		if err == nil {
			err = json.NewDecoder(part).Decode(&chunk)
		}
		switch received += int64(len(chunk.Keys)); {
		case errors.Is(err, io.EOF) && received == hits:
			return nil
		case err != nil:
			return fmt.Errorf("the stream ended after %d of %d hits: %w", received, hits, err)
		case chunk.Error != "":
			return errors.New(chunk.Error)
		}
	}
}
