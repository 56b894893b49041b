package objects

import (
	"slices"
	"strings"

	"cartwheel/internal/server/web"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// objectPath is the path of an object of the default type in one of the two forms.
func objectPath(k ring.Key, old bool) string {
	if old {
		return "/riak/" + web.EncodeSegment(k.Bucket) + "/" + web.EncodeSegment(k.Key)
	}
	return "/buckets/" + web.EncodeSegment(k.Bucket) + "/keys/" + web.EncodeSegment(k.Key)
}

// up is the link to the bucket. Paths below /types use it too, without the type, as clients
// expect it.
func up(bucket string) string { return "</buckets/" + web.EncodeSegment(bucket) + `>; rel="up"` }

// links is the whole Link header of one value. All of its paths have the form of the
// request's, whatever the writer used.
func links(bucket string, s *vclock.Sibling, old bool) string {
	own := meta(s, metaLink)
	first, other := up(bucket), "</riak/"
	if old {
		first, other = "</riak/"+web.EncodeSegment(bucket)+`>; rel="up"`, "</buckets/"
	}
	switch {
	case own == "":
		return first
	case strings.Contains(own, other):
		own = convertLinks(own, old)
	}
	return first + ", " + own
}

// convertLinks brings the targets of stored links, see addLinks, into one of the two forms.
func convertLinks(stored string, old bool) string {
	var converted []string
	for rest := stored; rest != ""; rest = strings.TrimPrefix(rest, ", ") {
		var l link
		var ok bool
		if l, rest, ok = cutLink(rest); !ok {
			return stored // nothing that was written here
		}
		converted = append(converted, "<"+convertTarget(l.target, old)+`>; riaktag="`+l.tag+`"`)
	}
	return strings.Join(converted, ", ")
}

// convertTarget converts one path, whose segments stay encoded as they are.
func convertTarget(target string, old bool) string {
	s := strings.Split(target, "/")
	switch {
	case old && len(s) == 5 && s[1] == "buckets" && s[3] == "keys":
		return "/riak/" + s[2] + "/" + s[4]
	case !old && len(s) == 4 && s[1] == "riak":
		return "/buckets/" + s[2] + "/keys/" + s[3]
	}
	return target
}

// addLinks adds the links of a request as one pair. Those to the bucket are not kept: each
// answer has them, and clients send back what they got.
func addLinks(pairs []vclock.Pair, list string) ([]vclock.Pair, *web.Error) {
	var kept []string
	for rest := strings.TrimLeft(list, ", "); rest != ""; rest = strings.TrimLeft(rest, ", ") {
		var l link
		var ok bool
		l, rest, ok = cutLink(rest)
		switch {
		case ok && l.rel == "up":
		case ok && l.tag != "" && pointsToKey(l.target):
			// Some clients cut the list at every comma.
			kept = append(kept, "<"+strings.ReplaceAll(l.target, ",", "%2C")+">; riaktag=\""+l.tag+"\"")
		default:
			return nil, web.BadRequest(web.BadHeader, "Invalid Link header. Links must be of the form\n</buckets/BUCKET/keys/KEY>; riaktag=\"TAG\"")
		}
	}
	if len(kept) == 0 {
		return pairs, nil
	}
	return append(pairs, vclock.Pair{Name: metaLink, Value: strings.Join(kept, ", ")}), nil
}

type link struct{ target, rel, tag string }

// cutLink reads one link, <target>; name="value"..., from the front of s. Commas and
// semicolons may be part of the target and of quoted values.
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

// pointsToKey reports whether a link's target has the form of an object's path, old or new.
func pointsToKey(target string) bool {
	s := strings.Split(target, "/")
	if slices.Contains(s[1:], "") || s[0] != "" {
		return false
	}
	return len(s) == 5 && s[1] == "buckets" && s[3] == "keys" || len(s) == 4 && s[1] == "riak"
}
