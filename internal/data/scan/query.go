package scan

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"cartwheel/internal/data/coverage"
	"cartwheel/vclock"
)

// Query selects the range to read.
type Query struct {
	Type   string // "" is the default type
	Bucket string // the bucket whose keys are read; "" lists the type's buckets that have a live object
	Prefix string // if set, only names with this prefix are read
	Start  string // if set, only names that are bytewise greater or equal are read
	// Limit is the maximum number of names, or 0 for no limit. A limit implies Sorted.
	Limit  int
	Sorted bool // read in ascending bytewise order; only lists of names can have another order
	// Part restricts the read to some partitions. A sorted page costs a seek in each partition that it covers.
	Part Part
	// SmallPages reduces the memory for pages to smallBufferBytes, so that hundreds of reads can run at once.
	SmallPages bool
	// Reserve, if set, lets a read with SmallPages grow. Whenever a page was not enough, the read asks for the memory of large
	// pages, until Reserve grants it. The caller releases that memory when the read has ended.
	Reserve func(bytes int) bool
	// N is the bucket's n_val, which determines its owners. 0 selects the cluster's default. A
	// list of buckets reads the owners for each n_val in View.Levels that has at least as many replicas.
	N int
	// Zone, if set, is this node's zone, and the only one that is read (see [coverage.Scope.Zone]). The read fails with a
	// *coverage.ScopeError if it cannot be local.
	Zone string
	// UnreadOwners lists only the keys that are live on any of the [coverage.UnreadOwners], whose
	// copies may be incomplete. It requires a Bucket and Sorted.
	UnreadOwners bool
	// Gaps, if not nil, makes the read partial. A partition that may lack a write is added to this map
	// and read from the remaining owners, instead of causing an IncompleteError.
	Gaps coverage.Gaps
	// Observer may be set if the query has a Bucket and no Zone.
	Observer Observer
}

// Part is one of Count disjoint sets of partitions, which together have every key. The zero value has all partitions.
type Part struct{ Index, Count int }

// Has reports whether the partition belongs to the part.
func (p Part) Has(partition int) bool { return p.Count == 0 || partition%p.Count == p.Index }

// Observer learns which owners a read has used. It is called on the caller's goroutine.
type Observer interface {
	// OnMissingOwners is called for each partition of which only the given number of owners can be read.
	OnMissingOwners(readable int)
}

// Lister reads ranges of keys or buckets. Its methods are safe for concurrent use, and block until the
// read is complete. They return the context's error, ErrNoRing, ErrClosed, a *coverage.ScopeError, or an
// *IncompleteError if the result may lack a write and the query has no Gaps.
type Lister interface {
	// List calls visit on the caller's goroutine with batches of one or more names. Each name
	// appears once. The slice is valid only until visit returns. The strings may be retained, but
	// each one pins its page in memory.
	//
	// An error from visit stops the read and is returned unchanged. List may have visited some
	// names before it fails.
	List(ctx context.Context, q Query, visit func(names []string) error) error
	// Count returns how many names List would visit.
	Count(ctx context.Context, q Query) (int64, error)
	// Rows is like a sorted List of a bucket's keys, and has their objects too.
	Rows(ctx context.Context, q Query, visit func(rows []Row) error) error
	// Load returns the whole object of one key of q's bucket, merged from all its owners and hints.
	Load(ctx context.Context, q Query, key string) (vclock.Object, error)
}

var (
	// ErrNoRing means that the node does not know the ring yet.
	ErrNoRing = errors.New("this node has not joined a cluster yet")
	// ErrClosed means that the node is shutting down.
	ErrClosed = errors.New("the node is shutting down")
)

// IncompleteError reports the partitions in which a result could lack a write.
type IncompleteError struct {
	Gaps  coverage.Gaps // never empty
	Total int           // number of partitions in the ring
}

func (e *IncompleteError) Error() string {
	partitions := e.Gaps.Partitions()
	subject := "partitions " + formatRanges(partitions)
	if len(partitions) == 1 {
		subject = "partition " + formatRanges(partitions)
	}

	reasons := e.Gaps.Reasons()
	if c := e.Gaps[partitions[0]]; c.Required > 1 && !c.HasZones() && !c.IsCovered() {
		reasons = append(reasons, fmt.Sprintf("a complete list needs %d owners of each partition", c.Required))
	}

	text := fmt.Sprintf("%s (of %d) cannot be listed completely at the moment", subject, e.Total)
	if len(reasons) > 0 {
		text += ": " + strings.Join(reasons, "; ")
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
