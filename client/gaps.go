package client

import (
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
)

// ErrMayMissWrites matches the error of a list, a count, a drop, or a query of "$key" or "$bucket", if
// half of each partition's owners can be read, but the other members may have writes of their own.
// With the option Partial, the same call returns a result that lacks only those writes.
var ErrMayMissWrites = errors.New("client: the result could miss writes")

const codeMayMissWrites = "may_miss_writes"

// Gap is a partition whose results may be missing or outdated.
type Gap struct {
	Partition int    `json:"partition"` // or [AnyPartition]
	Reason    string `json:"reason"`    // which owners could not be read, and why
}

// AnyPartition is the partition of a [Gap] whose position is not known.
const AnyPartition = -1

// PartialError follows the last result of a list, a count or a query that has the option Partial and has had gaps.
type PartialError struct {
	Gaps []Gap // sorted by partition
}

func (e *PartialError) Error() string {
	const text = "client: the results are partial, and may be missing or outdated"
	if len(e.Gaps) == 0 || e.Gaps[0].Partition == AnyPartition {
		return text
	}
	return fmt.Sprintf("%s in %d of the partitions", text, len(e.Gaps))
}

// gapSet collects the gaps of several responses by partition.
type gapSet map[int]Gap

func (s gapSet) add(gaps ...Gap) {
	for _, gap := range gaps {
		s[gap.Partition] = gap
	}
}

// toError returns a *PartialError, or nil if there are no gaps.
func (s gapSet) toError() error {
	if len(s) == 0 {
		return nil
	}
	byPartition := func(a, b Gap) int { return a.Partition - b.Partition }
	return &PartialError{Gaps: slices.SortedFunc(maps.Values(s), byPartition)}
}

func setPartial(query url.Values, isPartial bool) {
	if isPartial {
		query.Set("partial", "true")
	}
}

// partialAdvice returns the end of the message of an error with this code.
func partialAdvice(code string) string {
	if code == codeMayMissWrites {
		return " (in Go, set the option Partial)"
	}
	return ""
}
