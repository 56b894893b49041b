package bulk

import (
	"errors"
	"fmt"

	"cartwheel/internal/tools/job"
)

// This file has what an export does when it cannot be complete. Each gap is marked in the output at once, and not only at
// the end, because an export that is killed and then resumed must not look complete either.

// ErrExportHasGaps means that an export has reached the end of the bucket, but lacks keys or may lack them.
var ErrExportHasGaps = errors.New("the export has gaps")

var errMayMissWrites = errors.New("unreachable members may have writes that it lacks; repeat it when the cluster is healthy")

// markGap writes an error line, and remembers the first reason.
func (e *Exporter) markGap(reason error) error {
	if e.firstGap == nil {
		e.firstGap = reason
	}
	return e.Out.WriteError(reason)
}

// finish returns the result of an export that has ended with err. It ends an incomplete export with an error line.
func (e *Exporter) finish(err error) error {
	hasFailed := err != nil
	if !hasFailed && e.firstGap != nil {
		err = fmt.Errorf("%w: %w", ErrExportHasGaps, e.firstGap)
	}
	if err == nil {
		return nil
	}

	reason := err
	if hasFailed && e.Describe != nil {
		reason = errors.New(e.Describe(err))
	}
	if writeErr := e.Out.WriteError(reason); writeErr != nil {
		return writeErr
	}
	return err
}

// position identifies the export of the keys after the given one.
func (e *Exporter) position(after string) job.Position {
	return job.Position{Cluster: e.cluster, Input: job.HashInput(e.Bucket.String(), e.List.Prefix, e.List.Scope, after)}
}

// ResumePoint returns After and Resume for the export that completes this one, once Run has failed. ok is false if this
// export has written nothing, or has gaps.
func (e *Exporter) ResumePoint() (after string, p job.Position, ok bool) {
	return e.last, e.position(e.last), e.last != "" && e.firstGap == nil
}
