package objects

import (
	"fmt"
	"slices"
	"strings"

	"cartwheel/internal/data/index"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// addIndex validates the terms of one index header, and appends them to pairs as they are written.
func addIndex(pairs []vclock.Pair, name string, lines []string) ([]vclock.Pair, *web.Error) {
	field := name[len(metaIndex):]
	kind, ok := terms.KindOf(field)
	if !ok || kind == terms.Number { // Only a declaration provides a _num field.
		return nil, web.BadRequest(web.BadHeader, "Unknown field type for field: '"+field+"'.")
	}
	for _, line := range lines {
		for more := true; more; {
			var term string
			term, line, more = cutTerm(line)
			if kind == terms.Integer && !isInteger(term) {
				return nil, web.BadRequest(web.BadHeader, "Could not parse field '"+field+"', value '"+term+"'.")
			}
			pairs = append(pairs, vclock.Pair{Name: name, Value: term})
		}
	}
	return pairs, nil
}

// cutTerm returns the first term of a header line, without the white space around it. A comma separates terms only if a
// space or a tab follows it.
func cutTerm(line string) (term, rest string, more bool) {
	for i := 0; i+1 < len(line); i++ {
		if line[i] == ',' && (line[i+1] == ' ' || line[i+1] == '\t') {
			return strings.TrimSpace(line[:i]), line[i+2:], true
		}
	}
	return strings.TrimSpace(line), "", false
}

// isInteger reports whether s is a decimal integer. Like Riak, it accepts any number of digits.
func isInteger(s string) bool {
	if strings.HasPrefix(s, "-") || strings.HasPrefix(s, "+") {
		s = s[1:]
	}
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// shownMetadata returns a sibling's metadata as responses show it: integer terms have no plus sign and no leading zeros,
// and equal terms of a field come once. The stored pairs stay as they were written, because replicas compare them with a
// retry, which an older node may have coordinated.
func shownMetadata(s *vclock.Sibling) []vclock.Pair {
	isTerm := func(p vclock.Pair) bool { return strings.HasPrefix(p.Name, metaIndex) }
	if !slices.ContainsFunc(s.Meta, isTerm) {
		return s.Meta
	}
	shown, seen := make([]vclock.Pair, 0, len(s.Meta)), map[vclock.Pair]bool{}
	for _, p := range s.Meta {
		if isTerm(p) {
			if strings.HasSuffix(p.Name, "_int") && strings.IndexAny(p.Value, "+-0") == 0 {
				if term, ok := terms.Parse(terms.Integer, p.Value); ok {
					p.Value = term.String()
				}
			}
			if seen[p] {
				continue
			}
			seen[p] = true
		}
		shown = append(shown, p)
	}
	return shown
}

// checkDeclaredTerms returns a 400 error if the bucket's declared indexes find too many terms in a value.
func (g *Group) checkDeclaredTerms(k ring.Key, value []byte) *web.Error {
	if g.cfg.CountTerms == nil {
		return nil
	}
	if n := g.cfg.CountTerms(k.Type, k.Bucket, value); n > index.MaxTerms {
		return web.BadRequest(web.BadBody, fmt.Sprintf("the value has %d terms in the bucket's declared indexes, but the limit is %d; "+
			"shorten the indexed arrays, or split the value across several keys", n, index.MaxTerms))
	}
	return nil
}
