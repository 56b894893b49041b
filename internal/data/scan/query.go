package scan

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"cartwheel/internal/data/coverage"
)

// Query selects the keys or buckets to list.
type Query struct {
	Type   string // "" is the default type
	Bucket string // the bucket whose keys are listed; "" lists the type's buckets that have a live object
	Prefix string // if set, only names with this prefix are listed
	Start  string // if set, only names that are bytewise greater or equal are listed
	// Limit is the maximum number of names, or 0 for no limit. A limit implies Sorted.
	Limit  int
	Sorted bool // list in ascending bytewise order
	// SmallPages reduces the memory for pages to smallBufferBytes, so that hundreds of listings can run at once.
	SmallPages bool
	// N is the bucket's n_val, which determines its owners. 0 selects the cluster's default. A
	// listing of buckets reads the owners for each n_val in View.Levels that has at least as many replicas.
	N int
	// Zone, if set, is this node's zone, and the only one that is read (see [coverage.Scope.Zone]). The listing fails with a
	// *coverage.ScopeError if it cannot be local.
	Zone string
	// UnreadOwners lists only the keys that are live on any of the [coverage.UnreadOwners], whose
	// copies may be incomplete. It requires a Bucket and Sorted.
	UnreadOwners bool
	// Gaps, if set, makes the listing partial, and requires Sorted. A partition with too few owners
	// is added to this map and listed from the remaining owners, instead of causing an IncompleteError.
	Gaps *coverage.Gaps
	// Observer may be set if the query has a Bucket and no Zone.
	Observer Observer
	// MayMissWrites, if not nil, is set when the members that cannot be read are enough for a write
	// quorum. That happens before any affected name is visited, and normally before the first name.
	MayMissWrites *atomic.Bool
}

// Observer learns which owners a listing has read. It is called on the caller's goroutine.
type Observer interface {
	// OnMissingOwners is called for each partition of which only the given number of owners can be read.
	OnMissingOwners(readable int)
}

// Lister lists keys or buckets. Its methods are safe for concurrent use, and block until the
// listing is complete. They return the context's error, ErrNoRing, ErrClosed, or an
// *IncompleteError if some partitions could not be listed. An incomplete listing always returns an
// error, unless the query has Gaps.
type Lister interface {
	// List calls visit on the caller's goroutine with batches of one or more names. Each name
	// appears once. The slice is valid only until visit returns. The strings may be retained, but
	// each one pins a page of up to 256 KiB in memory.
	//
	// An error from visit stops the listing and is returned unchanged. List may have visited some
	// names before it fails.
	List(ctx context.Context, q Query, visit func(names []string) error) error
	// Count returns how many names List would visit.
	Count(ctx context.Context, q Query) (int64, error)
}

var (
	// ErrNoRing means that the node does not know the ring yet.
	ErrNoRing = errors.New("scan: this node has not joined a cluster yet")
	// ErrClosed means that the node is shutting down.
	ErrClosed = errors.New("scan: the node is shutting down")
)

// IncompleteError reports the partitions that could not be listed completely.
type IncompleteError struct {
	Partitions []uint16 // ascending, never empty
	Total      int      // number of partitions in the ring
	// Reasons explains, for the user, why members failed or were skipped.
	Reasons []string
}

func (e *IncompleteError) Error() string {
	text := fmt.Sprintf("partitions %s (of %d) cannot be listed completely at the moment", formatRanges(e.Partitions), e.Total)
	if len(e.Partitions) == 1 {
		text = fmt.Sprintf("partition %d (of %d) cannot be listed completely at the moment", e.Partitions[0], e.Total)
	}
	if len(e.Reasons) > 0 {
		text += ": " + strings.Join(e.Reasons, "; ")
	}
	return text
}

// formatRanges formats ascending numbers as "1, 3-5, 9".
func formatRanges(list []uint16) string {
	var b strings.Builder
	for i := 0; i < len(list); {
		j := i
		for j+1 < len(list) && list[j+1] == list[j]+1 {
			j++
		}
		if i > 0 {
			b.WriteString(", ")
		}
		fmt.Fprintf(&b, "%d", list[i])
		if j > i {
			fmt.Fprintf(&b, "-%d", list[j])
		}
		i = j + 1
	}
	return b.String()
}

func newIncompleteError(gaps coverage.Gaps, total int) *IncompleteError {
	e := &IncompleteError{Partitions: gaps.Partitions(), Total: total, Reasons: gaps.Reasons()}
	if c := gaps[e.Partitions[0]]; c.Required > 1 && !c.HasZones() {
		e.Reasons = append(e.Reasons, fmt.Sprintf("a complete list needs %d owners of each partition", c.Required))
	}
	return e
}
