package render

import (
	"slices"
	"strings"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// ObjectPath returns the path of an object without its bucket type, in the legacy form if legacy is
// true.
func ObjectPath(k ring.Key, legacy bool) string {
	if legacy {
		return "/riak/" + web.EncodeSegment(k.Bucket) + "/" + web.EncodeSegment(k.Key)
	}
	return "/buckets/" + web.EncodeSegment(k.Bucket) + "/keys/" + web.EncodeSegment(k.Key)
}

// bucketLink returns the rel="up" link to a bucket. It omits the bucket type even for typed paths,
// as Riak's clients expect.
func bucketLink(bucket string) string {
	return "</buckets/" + web.EncodeSegment(bucket) + `>; rel="up"`
}

// LinkHeader returns the Link header of a value: the link to its bucket, followed by its stored
// links. All paths get the legacy form if legacy is true, and otherwise the current form.
func LinkHeader(bucket string, s *vclock.Sibling, legacy bool) string {
	stored := keyops.MetaValue(s, keyops.MetaLink)
	first, other := bucketLink(bucket), "</riak/"
	if legacy {
		first, other = "</riak/"+web.EncodeSegment(bucket)+`>; rel="up"`, "</buckets/"
	}
	switch {
	case stored == "":
		return first
	case strings.Contains(stored, other):
		stored = convertLinks(stored, legacy)
	}
	return first + ", " + stored
}

// convertLinks rewrites the targets of links that AddLinks has stored: into the legacy path form if
// legacy is true, and otherwise into the current form.
func convertLinks(stored string, legacy bool) string {
	var converted []string
	for rest := stored; rest != ""; rest = strings.TrimPrefix(rest, ", ") {
		var l link
		var ok bool
		if l, rest, ok = cutLink(rest); !ok {
			return stored // AddLinks did not write this text, so leave it unchanged.
		}
		converted = append(converted, "<"+convertTarget(l.target, legacy)+`>; riaktag="`+l.tag+`"`)
	}
	return strings.Join(converted, ", ")
}

// convertTarget rewrites one object path into the legacy form if legacy is true, and otherwise into
// the current form. It does not re-encode the segments.
func convertTarget(target string, legacy bool) string {
	s := strings.Split(target, "/")
	switch {
	case legacy && len(s) == 5 && s[1] == "buckets" && s[3] == "keys":
		return "/riak/" + s[2] + "/" + s[4]
	case !legacy && len(s) == 4 && s[1] == "riak":
		return "/buckets/" + s[2] + "/keys/" + s[3]
	}
	return target
}

// AddLinks validates a Link header and appends its links to pairs as one pair. It drops rel="up"
// links, because every response includes one and clients send back what they received.
func AddLinks(pairs []vclock.Pair, list string) ([]vclock.Pair, *web.Error) {
	var kept []string
	for rest := strings.TrimLeft(list, ", "); rest != ""; rest = strings.TrimLeft(rest, ", ") {
		var l link
		var ok bool
		l, rest, ok = cutLink(rest)
		switch {
		case ok && l.rel == "up":
		case ok && l.tag != "" && pointsToKey(l.target):
			// Escape commas, because some clients split the header at every comma.
			kept = append(kept, "<"+strings.ReplaceAll(l.target, ",", "%2C")+">; riaktag=\""+l.tag+"\"")
		default:
			return nil, web.BadRequest(web.BadHeader, "Invalid Link header. Links must be of the form\n</buckets/BUCKET/keys/KEY>; riaktag=\"TAG\"")
		}
	}
	if len(kept) == 0 {
		return pairs, nil
	}
	return append(pairs, vclock.Pair{Name: keyops.MetaLink, Value: strings.Join(kept, ", ")}), nil
}

type link struct{ target, rel, tag string }

// cutLink parses one link of the form <target>; name="value"... at the start of s, and returns the
// rest. The target and quoted values may contain commas and semicolons.
func cutLink(s string) (l link, rest string, ok bool) {
	if !strings.HasPrefix(s, "<") {
		return l, "", false
	}
	l.target, rest, ok = strings.Cut(s[1:], ">")
	for ok {
		rest = strings.TrimLeft(rest, " ")
		if rest == "" || rest[0] == ',' {
			return l, rest, true
		}
		if rest[0] != ';' {
			return l, "", false
		}
		var name, value string
		name, rest, ok = strings.Cut(rest[1:], "=\"")
		if ok {
			value, rest, ok = strings.Cut(rest, "\"")
		}
		switch strings.ToLower(strings.TrimSpace(name)) {
		case "rel":
			l.rel = value
		case "riaktag":
			l.tag = value
		}
	}
	return l, "", false
}

// pointsToKey reports whether a link's target is the path of an object, in the legacy or the
// current form.
func pointsToKey(target string) bool {
	s := strings.Split(target, "/")
	if slices.Contains(s[1:], "") || s[0] != "" {
		return false
	}
	return len(s) == 5 && s[1] == "buckets" && s[3] == "keys" || len(s) == 4 && s[1] == "riak"
}
