package bulk

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/tools/recordfile"
)

const (
	maxFailureGroups  = 10  // distinct reasons that are reported
	maxExtraPositions = 4   // positions that are listed per reason, after the first
	maxKeyBytes       = 200 // how much of a key a message shows
)

// failureGroups groups the failed records by reason, so that a problem that affects a whole file is
// reported once. It keeps the reasons that occur first in the file, in file order.
type failureGroups []failureGroup

type failureGroup struct {
	reason    string
	key       string                // key of the first record, if it has one
	positions []recordfile.Position // the first positions, in file order
	count     int64
}

// add counts a failed record in the group for its reason. If there are then more than
// maxFailureGroups groups, it drops the group that starts last in the file.
func (f *failureGroups) add(at recordfile.Position, key, reason string) {
	if len(key) > maxKeyBytes {
		key = key[:maxKeyBytes] + "..."
	}
	i := slices.IndexFunc(*f, func(g failureGroup) bool { return g.reason == reason })
	if i < 0 {
		*f = append(*f, failureGroup{reason: reason, key: key})
		i = len(*f) - 1
	}
	g := &(*f)[i]
	g.count++
	n, _ := slices.BinarySearchFunc(g.positions, at, recordfile.Position.Compare)
	if n == 0 {
		g.key = key
	}
	if g.positions = slices.Insert(g.positions, n, at); len(g.positions) > maxExtraPositions+1 {
		g.positions = g.positions[:maxExtraPositions+1]
	}
	slices.SortFunc(*f, func(a, b failureGroup) int {
		return a.positions[0].Compare(b.positions[0])
	})
	if len(*f) > maxFailureGroups {
		*f = (*f)[:maxFailureGroups]
	}
}

// recordCount returns the number of failed records in all retained groups.
func (f failureGroups) recordCount() (n int64) {
	for _, g := range f {
		n += g.count
	}
	return n
}

func (f failureGroup) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%v: ", f.positions[0])
	if f.key != "" {
		fmt.Fprintf(&b, "key %q: ", f.key)
	}
	b.WriteString(f.reason)
	if f.count == 1 {
		return b.String()
	}
	var more []string
	for _, p := range f.positions[1:] {
		more = append(more, p.String())
	}
	if rest := f.count - int64(len(f.positions)); rest > 0 {
		more = append(more, fmt.Sprintf("%d more", rest))
	}
	fmt.Fprintf(&b, " (also %s)", strings.Join(more, ", "))
	return b.String()
}
