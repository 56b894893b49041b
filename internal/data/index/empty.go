package index

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cartwheel/internal/base/typo"
	"cartwheel/internal/cluster/rpc"
)

// isIndexEmpty reports whether all members that the query has read confirm that they have no entry for its bucket and
// field. An index that is in use mostly has a local entry, so an ordinary query without hits sends no further request.
func (r *run) isIndexEmpty(ctx context.Context) bool {
	if found, err := r.s.hasEntries(r.matcher.index, r.target); err == nil && found {
		return false
	}
	members := make([]string, len(r.sources))
	for i, src := range r.sources {
		members[i] = src.uuid
	}
	results := countEndpoint.Broadcast(ctx, r.s.cfg.Call, members, stateTimeout, countRequest{target: r.target})
	return !slices.ContainsFunc(results, func(r rpc.Result[tally]) bool { return r.Err != nil || r.Response.hasEntries })
}

// emptyIndexWarning returns the warning for a query of an index without entries, in printable ASCII. isMisspelt says that
// the bucket declares an index with a similar name.
func (c *catalog) emptyIndexWarning(t target) (text string, isMisspelt bool) {
	if t.index != headersID {
		return fmt.Sprintf(`No value of this bucket has a term in the index %q. Run "cartwheel index list" on the bucket for the probable reason.`, t.field), false
	}
	text = fmt.Sprintf("This bucket does not declare the index %+.60q, and no value has an index header of that name.", t.field)
	declared := c.indexesOf(t.typ, t.bucket)
	if declared == nil {
		return text, false
	}
	stem := func(field string) string { return field[:len(field)-len("_bin")] }
	var fields []string
	sameStem := ""
	for _, d := range declared.list {
		if fields = append(fields, d.Field); stem(d.Field) == stem(t.field) {
			sameStem = d.Field
		}
	}
	if meant := cmp.Or(sameStem, typo.Closest(t.field, fields)); meant != "" {
		return fmt.Sprintf("%s Did you mean %q?", text, meant), true
	}
	return text + ` Run "cartwheel index list" on the bucket for the declared indexes.`, false
}
