package bench

import (
	"context"
	"maps"
	"slices"
	"strings"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// v1TimeDivisor shortens the warm-up and the measurement of the load below /v1, so that this load adds little to a run.
const v1TimeDivisor = 4

// measuresV1 reports whether the run repeats its load below /v1, where a write without a context reads first.
func (r *Run) measuresV1() bool {
	mix := r.plan.workload.Mix()
	return mix["put"]+mix["insert"] > 0 && !r.noV1.Load()
}

// forV1 returns the group with the bucket for the load below /v1. That bucket has the default properties, except for N.
func (s bucketGroup) forV1() bucketGroup {
	s.bucket, s.props = s.bucket+"-v1", maps.Clone(s.props)
	delete(s.props, "allow_mult")
	return s
}

// measureWithoutContext runs the load below /v1 with the quorums of access, and sets cell.WithoutContext. If a target does
// not serve /v1, it sets r.noV1 instead.
func (r *Run) measureWithoutContext(ctx context.Context, s bucketGroup, access load.Access, cell *result.Cell) error {
	// The write also needs the read quorums, but a node rejects a repeated parameter.
	params := slices.Compact(slices.Sorted(strings.SplitSeq(access.GetQuery+"&"+access.PutQuery, "&")))
	access.V1, access.Bucket, access.PutQuery = true, s.forV1().bucket, strings.TrimPrefix(strings.Join(params, "&"), "&")
	measured := *cell
	measured.Seconds /= v1TimeDivisor
	if err := r.runLoad(ctx, s.load, access, &measured); err != nil {
		return err
	}
	if r.noV1.Store(measured.Ops[0].Errors[load.ErrorKind(load.ErrNoV1)] > 0); !r.noV1.Load() {
		cell.WithoutContext = &measured
	}
	return nil
}
