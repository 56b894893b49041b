package index

import (
	"cmp"
	"context"
	"fmt"
	"time"
)

// emptinessTimeout limits the wait for a member to say whether it has entries.
const emptinessTimeout = time.Second

// isIndexEmpty reports whether all members that the query has read confirm that they have no entry for its bucket and
// field. An index that is in use mostly has a local entry, so an ordinary query without hits sends no further request.
func (r *run) isIndexEmpty(ctx context.Context) (isEmpty bool, err error) {
	target := r.target()
	if found, err := r.s.hasEntries(r.matcher.index, target); err == nil && found {
		return false, nil
	}

	members := make([]string, len(r.sources))
	for i, m := range r.sources {
		members[i] = r.view.UUID(m)
	}

	results := countEndpoint.Broadcast(ctx, r.s.cfg.Call, members, emptinessTimeout, countRequest{target: target})
	for _, result := range results {
		if result.Err == nil && result.Response.hasEntries {
			return false, nil
		}
		err = cmp.Or(err, result.Err)
	}
	return err == nil, err
}

// UnknownError means that the bucket neither declares the queried index, nor has a value with a header of that name.
type UnknownError struct{ Field string }

// Error returns sentences in printable ASCII.
func (e UnknownError) Error() string {
	return fmt.Sprintf(`This bucket does not declare the index %+.60q, and no value has an index header of that name. `+
		`Run "cartwheel index list" on the bucket for the declared indexes.`, e.Field)
}

// reportEmptyIndex follows a query without hits. If the whole index is empty, it warns, or fails if the index must exist.
func (r *run) reportEmptyIndex(ctx context.Context) error {
	isDeclared := r.matcher.index != headersIndex
	mustHaveEntries := r.query.MustExist && !isDeclared

	isEmpty, err := r.isIndexEmpty(ctx)
	switch {
	case err != nil && mustHaveEntries:
		return &IncompleteError{Field: r.query.Field, Reasons: []string{"a member could not tell whether the index exists: " + err.Error()}}
	case !isEmpty:
	case mustHaveEntries:
		return UnknownError{r.query.Field}
	case isDeclared:
		r.query.Warn(fmt.Sprintf(`No value of this bucket has a term in the index %q. Run "cartwheel index list" on the bucket for the probable reason.`,
			r.query.Field))
	}
	return nil
}
