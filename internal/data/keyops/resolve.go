package keyops

import (
	"strconv"
	"strings"

	"cartwheel/internal/data/props"
	"cartwheel/internal/data/resolve"
	"cartwheel/vclock"
)

// resolveRule maps a value of the property resolve to the corresponding rule of package resolve.
func resolveRule(mode props.Resolve) resolve.Strategy {
	switch mode {
	case props.ResolveLWW:
		return resolve.LWW
	case props.ResolveUnion:
		return resolve.Union
	case props.ResolveMax:
		return resolve.Max
	case props.ResolveJSONMerge:
		return resolve.JSONMerge
	}
	return resolve.ShowAll
}

// mergeSiblings replaces the view's siblings by one merged value, if the mode can merge them. It
// returns the receipt note, or "" if the view is unchanged. The context still covers all siblings,
// so the next write replaces them. The ETag changes whenever the set of siblings changes, even if
// the merged value does not.
func (v *View) mergeSiblings(how props.Resolve) (note string) {
	if how == props.ResolveSiblings || len(v.Visible) < 2 {
		return ""
	}
	v.RefreshAt = firstPartialExpiry(v.Visible) // An expiry can also make the remaining siblings mergeable.
	if how != props.ResolveLWW && hasEncodedValue(v.Visible) {
		return ""
	}
	one, ok := resolve.Siblings(resolveRule(how), v.Visible)
	if !ok {
		return ""
	}
	// Use the latest time, so that Last-Modified does not go back if an old value wins.
	for i := range v.Visible {
		one.Time = max(one.Time, v.Visible[i].Time)
	}
	if how == props.ResolveUnion || how == props.ResolveJSONMerge {
		one.Expiry = lastExpiry(v.Visible) // Part of the merged value lives until then.
	}
	v.Visible = []vclock.Sibling{one}
	v.MergedETag = resolvedTag(how, v.siblingsDigest())
	return " resolved=" + how.String()
}

// firstPartialExpiry returns the earliest time at which one of the siblings expires while another remains, or 0.
func firstPartialExpiry(siblings []vclock.Sibling) (first int64) {
	last := lastExpiry(siblings)
	for i := range siblings {
		if s := &siblings[i]; !s.Deleted && s.Expiry != 0 && s.Expiry != last && (first == 0 || s.Expiry < first) {
			first = s.Expiry
		}
	}
	return first
}

// resolvedTag returns the quoted ETag of a merged value, given the digest of its siblings.
func resolvedTag(how props.Resolve, digest uint64) string {
	return `"` + how.String() + "." + strconv.FormatUint(digest, 16) + `"`
}

// ResolvedTags returns the ETag of the merged value for every mode, or nil without siblings.
// Including modes that cannot merge these siblings is harmless, because no client has received
// their ETags.
func (v *View) ResolvedTags() (tags []string) {
	if len(v.Visible) < 2 {
		return nil
	}
	digest := v.siblingsDigest()
	for how := props.ResolveSiblings + 1; how <= props.ResolveJSONMerge; how++ {
		tags = append(tags, resolvedTag(how, digest))
	}
	return tags
}

// hasEncodedValue reports whether any sibling is stored with a Content-Encoding, so that its bytes
// cannot be parsed as its content type.
func hasEncodedValue(s []vclock.Sibling) bool {
	for i := range s {
		if coding := MetaValue(&s[i], MetaCoding); coding != "" && !strings.EqualFold(coding, "identity") {
			return true
		}
	}
	return false
}
