package objects

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/index/terms"
	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// maxMetaLines limits the header lines that metadata adds to a response. Python's clients and
// HAProxy accept 100 lines, of which the server needs about 12 and proxies add more.
const maxMetaLines = 80

// parseMetadata collects the headers that are stored with a value: user metadata, index entries,
// links and Content-Encoding. The pairs are sorted by name, and pairs with the same name keep the
// order of the request. It fails with 400 for an invalid index or link, and with 431 if the names
// and values exceed limit bytes or need more than maxMetaLines header lines.
func parseMetadata(h http.Header, limit int64) ([]vclock.Pair, *web.Error) {
	var pairs []vclock.Pair
	for name, lines := range h {
		var e *web.Error
		switch {
		case strings.HasPrefix(name, "X-Riak-Meta-") && len(name) > len(keyops.MetaUser):
			name = strings.ToLower(name)
			for _, v := range lines {
				pairs = append(pairs, vclock.Pair{Name: name, Value: v})
			}
		case strings.HasPrefix(name, "X-Riak-Index-"):
			pairs, e = addIndex(pairs, strings.ToLower(name), lines, limit)
		case name == "Content-Encoding":
			pairs = append(pairs, vclock.Pair{Name: keyops.MetaCoding, Value: web.HeaderValue(h, name)})
		case name == "Link":
			pairs, e = render.AddLinks(pairs, web.HeaderValue(h, name))
		}
		if e != nil {
			return nil, e
		}
	}
	var size int64
	for _, p := range pairs {
		size += int64(len(p.Name) + len(p.Value))
	}
	if size > limit {
		return nil, web.NewError(http.StatusRequestHeaderFieldsTooLarge, web.MetadataTooLarge,
			"the metadata is "+strconv.FormatInt(size, 10)+" bytes, but the limit is "+strconv.FormatInt(limit, 10)+"\n")
	}
	if len(pairs) > 1 {
		slices.SortStableFunc(pairs, func(a, b vclock.Pair) int { return cmp.Compare(a.Name, b.Name) })
	}
	if len(pairs) > maxMetaLines {
		if n := metaLines(pairs); n > maxMetaLines {
			return nil, web.NewError(http.StatusRequestHeaderFieldsTooLarge, web.MetadataTooLarge,
				"the metadata has "+strconv.Itoa(n)+" fields, but the limit is "+strconv.Itoa(maxMetaLines)+", "+
					"because many HTTP clients cannot read a response with more headers\n")
		}
	}
	return pairs, nil
}

// TooMuchMetadata returns the error for metadata whose parsing has stopped at the limit.
func TooMuchMetadata(limit int64) *web.Error {
	return web.NewError(http.StatusRequestHeaderFieldsTooLarge, web.MetadataTooLarge,
		"the metadata is larger than the limit of "+strconv.FormatInt(limit, 10)+" bytes\n")
}

// metaLines returns how many header lines the sorted pairs need in a response. All values of one
// index share a line.
func metaLines(pairs []vclock.Pair) (n int) {
	for i, p := range pairs {
		if i == 0 || p.Name != pairs[i-1].Name || !strings.HasPrefix(p.Name, keyops.MetaIndex) {
			n++
		}
	}
	return n
}

// addIndex validates the terms of one index header, and appends them to pairs as they are written.
func addIndex(pairs []vclock.Pair, name string, lines []string, limit int64) ([]vclock.Pair, *web.Error) {
	field := name[len(keyops.MetaIndex):]
	kind, ok := terms.KindOf(field)
	if !ok || kind == terms.Number { // Only a declaration provides a _num field.
		return nil, web.Errorf(http.StatusBadRequest, web.BadHeader, "%s'%.140s'%s\n", web.Wording{V1: "the name of the index ", Riak: "Unknown field type for field: "},
			field, web.Wording{V1: " must end in _bin for text, or in _int for integers", Riak: "."})
	}
	for _, line := range lines {
		for more := true; more; {
			if int64(len(pairs)*len(keyops.MetaUser)) > limit { // A line of a batch can have millions of terms.
				return nil, TooMuchMetadata(limit)
			}
			var term string
			term, line, more = cutTerm(line)
			if kind == terms.Integer && !isInteger(term) {
				return nil, web.Errorf(http.StatusBadRequest, web.BadHeader, "Could not parse field '%.140s', value '%.140s'.\n", field, term)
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
