package bench

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/tools/bench/load"
)

// CompareIndexes is the value of Config.Workload that measures the costs of secondary indexes. Such a
// run uses [Run.MeasureIndexes] instead of [Run.Do].
const CompareIndexes = "indexes"

const (
	// SmallBucketKeys is the size of the bucket with which the large bucket is compared.
	SmallBucketKeys = 1000
	documentBytes   = 1024
	// largeDocumentBytes is the size of the values in the large bucket, which may have millions of keys.
	largeDocumentBytes = 128
	// maxQueryClients keeps the queries from waiting for each other on the nodes.
	maxQueryClients = 8
	putRounds       = 3
)

// IndexRatio compares one measurement with its baseline from the same run.
type IndexRatio struct {
	Name     string  `json:"name"`
	Unit     string  `json:"unit"`
	Value    float64 `json:"value"`
	Baseline float64 `json:"baseline"`
	Ratio    float64 `json:"ratio,omitempty"` // 0 if the value or the baseline is too small to measure
	Goal     string  `json:"goal,omitempty"`
}

// indexRun is the state of MeasureIndexes.
type indexRun struct {
	*Run
	api    *client.Client
	ratios []IndexRatio
}

// MeasureIndexes measures writes, queries and a build, each relative to its baseline. largeKeys is
// the size of the large bucket. A failed request ends the run, and the result then has the completed
// measurements. The buckets stay in the cluster; see [Run.Buckets].
func (r *Run) MeasureIndexes(ctx context.Context, largeKeys int64) ([]IndexRatio, error) {
	surveyed, err := r.cfg.surveyAfterStartup(ctx)
	if err != nil {
		return nil, err
	}
	if down := surveyed.cluster.Unreachable; len(down) > 0 {
		return nil, fmt.Errorf("bench: %s does not respond; start this node, or list only running nodes", down[0])
	}
	r.meter = r.cfg.newUsageMeter(surveyed.monitored)
	defer r.meter.close()
	x := &indexRun{Run: r}
	if x.api, err = r.cfg.newClient(client.Config{Endpoints: r.cfg.Targets, TLS: r.cfg.TLS, Token: r.cfg.Token, Timeout: r.cfg.Timeout}); err != nil {
		return nil, err
	}
	defer x.api.Close()
	plain, small, large := x.bucket("plain", r.cfg.Keys, documentBytes), x.bucket("small", SmallBucketKeys, documentBytes), x.bucket("large", largeKeys, largeDocumentBytes)
	for _, step := range []func() error{
		func() error { return x.prepare(ctx, plain) },
		func() error { return x.measurePuts(ctx, plain) },
		func() error { return x.prepare(ctx, small, "id") },
		func() error { return x.measureQueries(ctx, small, true) },
		func() error { return x.prepare(ctx, large) },
		func() error { return x.measureBuild(ctx, plain, large) },
		func() error { return x.measureMemory(ctx, large) },
		func() error { return x.measureQueries(ctx, large, false) },
	} {
		if err := step(); err != nil {
			return x.ratios, fmt.Errorf("%s: %w", r.Progress().Phase, err)
		}
	}
	return x.ratios, nil
}

func (x *indexRun) record(name, unit string, value, baseline float64, goal string) {
	ratio := IndexRatio{Name: name, Unit: unit, Value: value, Baseline: baseline, Goal: goal}
	if baseline > 0 {
		ratio.Ratio = value / baseline
	}
	x.ratios = append(x.ratios, ratio)
}

// documentBucket is a bucket of JSON values.
type documentBucket struct {
	client.Bucket
	keys       int64
	valueBytes int
}

func (x *indexRun) bucket(name string, keys int64, valueBytes int) documentBucket {
	return documentBucket{client.Bucket{Name: x.bucketPrefix + "-" + name}, keys, valueBytes}
}

// document returns a new value for a key. Its field "id" is the key's number, and its other fields are random.
func (b documentBucket) document(key int64) []byte {
	value := strconv.AppendInt(append(make([]byte, 0, b.valueBytes+16), `{"id":`...), key, 10)
	for _, field := range "abcde" {
		value = strconv.AppendInt(append(value, ',', '"', byte(field), '"', ':'), int64(rand.Int32()), 10)
	}
	for value = append(value, `,"text":"`...); len(value) < b.valueBytes; {
		value = strconv.AppendUint(value, rand.Uint64(), 32)
	}
	return append(value[:b.valueBytes-2], `"}`...)
}

// prepare creates a bucket with an index for each of the given fields, and loads its keys in batches.
func (x *indexRun) prepare(ctx context.Context, b documentBucket, fields ...string) error {
	x.setPhase(fmt.Sprintf("writing %d keys to %s", b.keys, b.Name))
	if err := x.createBucket(ctx, x.api, b.Bucket, map[string]any{"allow_mult": false}); err != nil {
		return err
	}
	scope := client.BucketScope(b.Bucket)
	for _, field := range fields {
		if err := x.api.DeclareIndex(ctx, scope, field+"_int", "/"+field); err != nil {
			return err
		}
		if err := x.api.AwaitIndex(ctx, scope, field+"_int", nil); err != nil {
			return err
		}
	}
	const batchKeys, loaders = 500, 4
	batches := int((b.keys + batchKeys - 1) / batchKeys)
	return concurrent.Each(ctx, batches, loaders, func(ctx context.Context, batch int) error {
		first := int64(batch) * batchKeys
		var ops []client.BatchOp
		for key := first; key < min(first+batchKeys, b.keys); key++ {
			ops = append(ops, client.BatchOp{Kind: client.BatchPut, Key: load.KeyName(key), Value: client.Value{Body: b.document(key)}})
		}
		results, err := x.api.BatchDo(ctx, b.Bucket, ops, client.BatchOptions{Quorum: client.Quorum{W: "all", Timeout: time.Minute}, AddSibling: true})
		for i := 0; err == nil && i < len(results); i++ {
			err = results[i].Err
		}
		return err
	})
}

// measurePuts compares PUTs that change one and five terms with plain PUTs. The three loads
// alternate, so that a drift of the machine's speed affects all of them.
func (x *indexRun) measurePuts(ctx context.Context, plain documentBucket) error {
	one, five := x.bucket("one-term", plain.keys, documentBytes), x.bucket("five-terms", plain.keys, documentBytes)
	if err := errors.Join(x.prepare(ctx, one, "a"), x.prepare(ctx, five, "a", "b", "c", "d", "e")); err != nil {
		return err
	}
	var rates [3]float64
	for range putRounds {
		for i, b := range []documentBucket{plain, one, five} {
			x.setPhase("measuring PUTs in " + b.Name)
			cost, err := x.measureCost(ctx, b, x.cfg.Clients, putRounds, b.put)
			if err != nil {
				return err
			}
			rates[i] += cost.rate / putRounds
		}
	}
	x.record("PUT that changes one term, to a plain PUT", "requests/s", rates[1], rates[0], "at least 0.9")
	x.record("PUT that changes five terms, to a plain PUT", "requests/s", rates[2], rates[0], "at least 0.7")
	return nil
}

// measureQueries compares the nodes' CPU time for a query with one hit, and optionally for a query
// with 1,000 values, with their CPU time for a GET in the same bucket.
func (x *indexRun) measureQueries(ctx context.Context, b documentBucket, withValues bool) error {
	x.setPhase("measuring queries in " + b.Name)
	clients := min(x.cfg.Clients, maxQueryClients)
	get, err := x.measureCost(ctx, b, clients, 1, b.get)
	if err != nil {
		return err
	}
	compare := func(name, goal string, hits int64, values bool) error {
		cost, err := x.measureCost(ctx, b, clients, 1, func(ctx context.Context, _ *load.Client) error {
			first := rand.Int64N(b.keys - hits + 1)
			q := client.IndexQuery{Index: "id_int", From: fmt.Sprint(first), To: fmt.Sprint(first + hits - 1), Values: values}
			page, err := x.api.QueryPage(ctx, b.Bucket, q)
			if err == nil && (int64(len(page.Hits)) != hits || page.Hits[0].Key.Key != load.KeyName(first)) {
				err = fmt.Errorf("a query returned %d hits instead of the %d keys from %s", len(page.Hits), hits, load.KeyName(first))
			}
			return err
		})
		if err == nil {
			x.record(name, "µs of CPU time", cost.cpuMicros, get.cpuMicros, goal)
		}
		return err
	}
	if err := compare(fmt.Sprintf("Query with one hit in %d keys, to a GET", b.keys), "at most 10", 1, false); err != nil || !withValues {
		return err
	}
	return compare("Query with 1000 hits and values, to a GET", "at most 200", SmallBucketKeys, true)
}

// measureBuild compares the rate of GETs and PUTs during the build of an index of the large bucket
// with the mean of their rates before and after that build.
func (x *indexRun) measureBuild(ctx context.Context, plain, large documentBucket) error {
	x.setPhase("measuring clients before, during and after the build of an index")
	before, err := x.measureCost(ctx, plain, x.cfg.Clients, 1, plain.getOrPut)
	if err != nil {
		return err
	}
	scope, start := client.BucketScope(large.Bucket), time.Now()
	if err := x.api.DeclareIndex(ctx, scope, "id_int", "/id"); err != nil {
		return err
	}
	var built atomic.Bool
	var during requestCost
	if err := concurrent.Each(ctx, 2, 2, func(ctx context.Context, i int) (err error) {
		if i == 0 {
			defer built.Store(true)
			return x.api.AwaitIndex(ctx, scope, "id_int", nil)
		}
		during, err = x.repeat(ctx, plain, x.cfg.Clients, built.Load, plain.getOrPut)
		return err
	}); err != nil {
		return err
	}
	name := fmt.Sprintf("Clients during a build of %v, to no build", time.Since(start).Round(100*time.Millisecond))
	after, err := x.measureCost(ctx, plain, x.cfg.Clients, 1, plain.getOrPut)
	if err == nil {
		x.record(name, "requests/s", during.rate, (before.rate+after.rate)/2, "at least 0.8")
	}
	return err
}
