package bench

import (
	"context"
	"errors"
	"fmt"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/bench/workload"
)

// CompareDataTypes is the value of Config.Workload that compares data types with plain objects. Such
// a run has one configuration of N, R and W, and measures several loads with it.
const CompareDataTypes = "datatypes"

// These constants describe the last pair of loads of CompareDataTypes. A set with largeSetElements
// elements takes about largeValueBytes when it is stored.
const (
	largeSetElements = 10_000
	largeValueBytes  = 200_000
	largeKeys        = 16
)

// comparisonLoads returns the loads of CompareDataTypes. Each load on a data type directly follows
// its baseline, so that both find the cluster in a similar state. The large values come last,
// because they leave the most compactions behind.
func comparisonLoads(keys workload.Keys, sizes workload.Sizes) (loads []loadPlan, err error) {
	for _, pair := range []struct {
		baseline, typed           string
		baselineLabel, typedLabel string
		keys                      int64
		sizes                     workload.Sizes
	}{
		{"put", "increment", "many keys", "many keys", keys.Len(), sizes},
		{"put", "increment", "one key", "one key", 1, sizes},
		{"get", "get-counter", "many keys", "many keys", keys.Len(), sizes},
		{"put", "set-add", "200 KB", "10,000 elements", largeKeys, workload.Sizes{Min: largeValueBytes, Max: largeValueBytes}},
	} {
		pairKeys, keysErr := workload.ParseKeys(keys.String(), pair.keys)
		plain, plainErr := workload.Parse(pair.baseline)
		typed, typedErr := workload.Parse(pair.typed)
		if err := errors.Join(keysErr, plainErr, typedErr); err != nil {
			return nil, err
		}
		baseline := loadPlan{name: pair.baseline + ", " + pair.baselineLabel, workload: plain, keys: pairKeys, sizes: pair.sizes}
		loads = append(loads, baseline, loadPlan{
			name: pair.typed + ", " + pair.typedLabel, baseline: baseline.name, workload: typed, keys: pairKeys, elements: largeSetElements,
		})
	}
	return loads, nil
}

// withLoads assigns the loads to the groups. If there are several loads, groups must have only one
// configuration, and each load gets a group with a bucket of its own.
func withLoads(groups []bucketGroup, loads []loadPlan) ([]bucketGroup, error) {
	if count := countConfigurations(groups); len(loads) > 1 && count > 1 {
		return nil, fmt.Errorf("bench: --workload %s measures one configuration of N, R and W, but the flags name %d", CompareDataTypes, count)
	}
	var assigned []bucketGroup
	for _, group := range groups {
		for i, l := range loads {
			g := group
			if g.load = l; len(loads) > 1 {
				g.bucket = fmt.Sprintf("%s-%d", group.bucket, i+1)
			}
			if l.step != "" {
				g.configurations = []result.Levels{l.step.levels(g.n, group.configurations[0].PerZone)}
			}
			assigned = append(assigned, g)
		}
	}
	return assigned, nil
}

// throughputRatios compares the throughput of each measured load with that of its baseline. It
// omits a load whose baseline had no successful operation.
func throughputRatios(loads []loadPlan, cells []result.Cell) (ratios []result.Ratio) {
	rates := map[string]float64{}
	for _, c := range cells {
		rates[c.Name] = c.Ops[0].Rate
	}
	for _, l := range loads {
		if rate, measured := rates[l.name]; measured && rates[l.baseline] > 0 {
			ratios = append(ratios, result.Ratio{Name: l.name, Baseline: l.baseline, Throughput: rate / rates[l.baseline]})
		}
	}
	return ratios
}

// createTypedBucket creates the bucket of s in the built-in bucket type for the data type of its
// load. It also creates that bucket type if necessary.
func (r *Run) createTypedBucket(ctx context.Context, api *client.Client, s bucketGroup) error {
	dataType := s.load.workload.DataType()
	bucket, wanted := client.Bucket{Type: load.BucketType(dataType), Name: s.bucket}, map[string]any{"datatype": dataType}
	// If the type cannot be read, the attempt to create it reports the cause.
	have, err := api.TypeProperties(ctx, bucket.Type)
	if err != nil || have["datatype"] != dataType {
		if err := api.SetTypeProperties(ctx, bucket.Type, wanted); err != nil {
			return fmt.Errorf("bench: create the bucket type %s with the data type %s: %w", bucket.Type, dataType, err)
		}
	}
	if err := r.awaitProperties(ctx, bucket, wanted); err != nil {
		return err
	}
	if overrides := r.typeOverrides(s, have); len(overrides) > 0 {
		return r.createBucket(ctx, api, bucket, overrides)
	}
	r.createdBuckets = append(r.createdBuckets, bucket)
	return nil
}
