package objects

import (
	"strconv"
	"strings"

	"cartwheel/internal/data/props"
	"cartwheel/internal/data/resolve"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// rule turns a bucket's way to resolve siblings into the function of package resolve.
func rule(how props.Resolve) resolve.How {
	switch how {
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

// resolve puts one value in the place of siblings, if the rule fits them, and returns what the
// receipt says of it, "" if all are shown as before. The context still covers all siblings, so
// that the next write with it replaces them. The entity tag is one of rule and set: it changes
// when a sibling comes or goes, even if the value stays.
func (v *view) resolve(how props.Resolve) (note string) {
	if how == props.ResolveSiblings || len(v.shown) < 2 || how != props.ResolveLWW && anyCoded(v.shown) {
		return ""
	}
	one, ok := resolve.Siblings(rule(how), v.shown)
	if !ok {
		return ""
	}
	for i := range v.shown { // Last-Modified does not go back when the greatest value is an old one
		one.Time = max(one.Time, v.shown[i].Time)
	}
	if how == props.ResolveUnion || how == props.ResolveJSONMerge {
		one.Expiry = lastExpiry(v.shown) // a part of it lives until then
	}
	v.shown = []vclock.Sibling{one}
	v.tag = resolvedTag(how, v.digest())
	return " resolved=" + how.String()
}

func resolvedTag(how props.Resolve, digest uint64) string {
	return `"` + how.String() + "." + strconv.FormatUint(digest, 16) + `"`
}

// resolvedTags are those of all values that a rule could make of these siblings. Whether it fits them does
// not matter: where it does not, nobody was shown its tag.
func (v *view) resolvedTags() (tags []string) {
	if len(v.shown) < 2 {
		return nil
	}
	digest := v.digest()
	for how := props.ResolveSiblings + 1; how <= props.ResolveJSONMerge; how++ {
		tags = append(tags, resolvedTag(how, digest))
	}
	return tags
}

// anyCoded reports whether a value is stored compressed, so that its bytes are not the text that
// its content type names.
func anyCoded(s []vclock.Sibling) bool {
	for i := range s {
		if coding := meta(&s[i], metaCoding); coding != "" && !strings.EqualFold(coding, "identity") {
			return true
		}
	}
	return false
}

func setResolve(o *web.Optional[props.Resolve], name, value string) string {
	if value == "default" {
		return ""
	}
	how, ok := props.ParseResolve(value)
	if !ok {
		return name + " query parameter must be one of the following words: 'siblings', 'lww', 'union', 'max' or 'json_merge'"
	}
	*o = web.Optional[props.Resolve]{how, true}
	return ""
}
