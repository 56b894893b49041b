package listing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Query says what to list.
type Query struct {
	Type   string // "" is the default type
	Bucket string // lists its keys; "" lists the buckets of the type that have a live object
	Prefix string // only names that begin with it; "" is all
	Start  string // only names from here on, in the order of their bytes; "" is all
	// Limit ends the list after so many names; 0 is no limit. With a limit the names come sorted.
	Limit  int
	Sorted bool // by bytes, ascending
	// N is the n_val of the bucket, which decides who its owners are; 0 is the cluster's. A list of
	// buckets asks the owners at each n_val of View.Levels that is not smaller.
	N int
}

// Lister lists names. Its methods may be called by any number of goroutines, and block until all is
// listed. They return the error of the context when that ends, ErrNoRing, ErrClosed, and an
// *IncompleteError when something could not be listed: never a short list without an error.
type Lister interface {
	// List calls visit, on the caller's goroutine, with one or more names at a time, each name
	// once. The slice is valid until visit returns. The strings may be kept, but each keeps a page
	// of up to 256 KiB in memory. An error of visit ends the listing and is returned as it is.
	// Names may have been visited before an error comes.
	List(ctx context.Context, q Query, visit func(names []string) error) error
	// Count returns how many names List would visit.
	Count(ctx context.Context, q Query) (int64, error)
}

var (
	// ErrNoRing means that the node does not know the ring yet.
	ErrNoRing = errors.New("listing: this node has not joined a cluster yet")
	// ErrClosed means that the node is stopping.
	ErrClosed = errors.New("listing: the node is shutting down")
)

// IncompleteError names the partitions that no member could list completely.
type IncompleteError struct {
	Partitions []uint16 // ascending, at least one
	Of         int      // partitions of the ring
	// Why says, for people, what was wrong with members that were asked or left out.
	Why []string
}

func (e *IncompleteError) Error() string {
	text := fmt.Sprintf("partitions %s (of %d) cannot be listed completely at the moment", ranges(e.Partitions), e.Of)
	if len(e.Partitions) == 1 {
		text = fmt.Sprintf("partition %d (of %d) cannot be listed completely at the moment", e.Partitions[0], e.Of)
	}
	if len(e.Why) > 0 {
		text += ": " + strings.Join(e.Why, "; ")
	}
	return text
}

// ranges formats ascending numbers as "1, 3-5, 9".
func ranges(list []uint16) string {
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

// newIncomplete returns an IncompleteError. Partitions may come in any order, and reasons several
// times.
func newIncomplete(partitions []uint16, of int, why []string) *IncompleteError {
	partitions = slices.Clone(partitions)
	slices.Sort(partitions)
	seen := make(map[string]bool, len(why))
	var distinct []string
	for _, w := range why {
		if !seen[w] && len(distinct) < maxWhy {
			seen[w] = true
			distinct = append(distinct, w)
		}
	}
	return &IncompleteError{Partitions: slices.Compact(partitions), Of: of, Why: distinct}
}

// maxWhy bounds the reasons of an IncompleteError.
const maxWhy = 8
