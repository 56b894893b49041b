package bench

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"cartwheel/client"
	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// MatrixConsistency is the value of Config.Matrix that measures the same load at each step from
// eventual to linearizable consistency. It cannot be combined with other configurations.
const MatrixConsistency = "consistency"

// step is a consistency guarantee that a client can choose. It is empty in a run that does not
// compare these guarantees.
type step string

const (
	stepEventual     step = "eventual"     // R=1 and W=1
	stepSession      step = "session"      // R=1 and W=1, with session tokens
	stepQuorum       step = "quorum"       // R and W are majorities
	stepLinearizable step = "linearizable" // the bucket type is consistent
)

// ComparesSteps reports whether c.Matrix is [MatrixConsistency].
func (c Config) ComparesSteps() bool {
	return strings.EqualFold(strings.TrimSpace(c.Matrix), MatrixConsistency)
}

// stepLoads returns a copy of the load for each step.
func (c Config) stepLoads(l loadPlan) (loads []loadPlan, err error) {
	if len(c.N)+len(c.Quorums)+len(c.During) > 0 || c.Workload == CompareDataTypes || l.workload.DataType() != "" {
		return []loadPlan{l}, errors.New("--matrix consistency cannot be combined with --n, --quorum, --during or a workload on data types")
	}
	for _, l.step = range []step{stepEventual, stepSession, stepQuorum, stepLinearizable} {
		if l.name = string(l.step); l.step != stepEventual {
			l.baseline = string(stepEventual)
		}
		loads = append(loads, l)
	}
	return loads, nil
}

// levels returns the quorums of the step with n replicas. A linearizable key needs a majority of
// its owners, and never uses fallback nodes.
func (s step) levels(n int, perZone bool) result.Levels {
	switch s {
	case stepQuorum:
		if perZone { // A number would be local, and would not give the guarantee of this step.
			return result.Levels{N: n, R: result.EachQuorum, W: result.EachQuorum, Sloppy: true, PerZone: true}
		}
		return result.Levels{N: n, R: strconv.Itoa(majority(n)), W: strconv.Itoa(majority(n)), Sloppy: true}
	case stepLinearizable:
		return result.Levels{N: n, PerZone: perZone}
	}
	return result.Levels{N: n, R: "1", W: "1", Sloppy: true, PerZone: perZone}
}

// applyTo returns the access with which requests get the step's guarantee.
func (s step) applyTo(a load.Access) load.Access {
	a.Session, a.Linearizable = s == stepSession, s == stepLinearizable
	if a.Linearizable {
		a.GetQuery, a.PutQuery = load.LinearizableQuery, load.LinearizableQuery
	}
	return a
}

// createConsistentBucket creates the bucket of s in the built-in consistent bucket type, and also
// that type if necessary. It fails if the type has more or fewer replicas than the other steps.
func (r *Run) createConsistentBucket(ctx context.Context, api *client.Client, s bucketGroup) error {
	bucket, wanted := client.Bucket{Type: load.ConsistentType, Name: s.bucket}, map[string]any{"consistent": true}
	// If the type cannot be read, the attempt to create it reports the cause.
	if have, err := api.TypeProperties(ctx, bucket.Type); err != nil || have["consistent"] != true {
		if err := api.SetTypeProperties(ctx, bucket.Type, wanted); err != nil {
			return fmt.Errorf("bench: create the consistent bucket type %s: %w", bucket.Type, err)
		}
	}
	if err := r.awaitProperties(ctx, bucket, wanted); err != nil {
		return err
	}
	have, err := api.Properties(ctx, bucket)
	if err != nil {
		return fmt.Errorf("bench: read the properties of the bucket %s: %w", bucket, err)
	}
	if n, err := strconv.Atoi(fmt.Sprint(have["n_val"])); err != nil || min(n, r.members) != s.n {
		return fmt.Errorf("bench: the bucket type %s has n_val=%v, so it cannot be compared with N=%d", bucket.Type, have["n_val"], s.n)
	}
	if limit, ok := s.props[maxValueProperty]; ok {
		return r.createBucket(ctx, api, bucket, map[string]any{maxValueProperty: limit})
	}
	r.createdBuckets = append(r.createdBuckets, bucket)
	return nil
}
