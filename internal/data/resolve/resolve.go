package resolve

import (
	"cmp"
	"slices"
	"strings"

	"cartwheel/vclock"
)

// Strategy is the rule that merges siblings into one value. The zero value, ShowAll, does not merge
// them.
type Strategy uint8

// The package comment describes the strategies.
const (
	ShowAll Strategy = iota
	LWW
	Union
	Max
	JSONMerge
)

// These limits bound the memory and CPU time of one read, because a node serves thousands of reads
// at once. If siblings exceed a limit, the client receives them and must reconcile them itself.
const (
	MaxDepth  = 32      // nesting levels of arrays and objects
	MaxBytes  = 1 << 20 // total size of all siblings, so that the result cannot exceed the size limit of a value
	MaxValues = 1 << 14 // total number of JSON values in all siblings; each takes up to 700 bytes of memory
)

// Siblings merges the live siblings in s into one. ok is false if there are none, if the strategy
// is ShowAll, or if it cannot be applied to their values. A single live sibling is returned
// unchanged.
//
// The content type, metadata, time and dot come from the sibling that LWW or Max chooses, and
// otherwise from the latest sibling, so the dot does not identify the result. The caller must check
// Content-Encoding in the metadata first, because a compressed value does not parse. The result may
// alias s, which is not modified.
func Siblings(strategy Strategy, s []vclock.Sibling) (resolved vclock.Sibling, ok bool) {
	live := sortedLiveSiblings(s)
	switch {
	case strategy == ShowAll || strategy > JSONMerge || len(live) == 0:
		return resolved, false
	case strategy == LWW || len(live) == 1:
		return *live[len(live)-1], true
	}
	values, ok := parseAll(live)
	if !ok {
		return resolved, false
	}
	if strategy == Max {
		i, ok := maxNumberIndex(values)
		if !ok {
			return resolved, false
		}
		return *live[i], true
	}
	merge := unionArrays
	if strategy == JSONMerge {
		merge = mergeIfObjects
	}
	merged, ok := merge(values)
	if !ok {
		return resolved, false
	}
	resolved = *live[len(live)-1]
	resolved.Value = merged.appendJSON(nil)
	resolved.RequestID = vclock.RequestID{} // No request has written the merged value.
	return resolved, true
}

// sortedLiveSiblings returns the live siblings without duplicates, from the oldest to the latest.
func sortedLiveSiblings(s []vclock.Sibling) []*vclock.Sibling {
	live := make([]*vclock.Sibling, 0, len(s))
	for i := range s {
		if !s[i].Deleted {
			live = append(live, &s[i])
		}
	}
	slices.SortFunc(live, compareSiblings)
	return slices.CompactFunc(live, func(a, b *vclock.Sibling) bool { return compareSiblings(a, b) == 0 })
}

// compareSiblings orders siblings by time and dot, and then by their contents, because two siblings
// may share a dot after corruption.
func compareSiblings(a, b *vclock.Sibling) int {
	if c := cmp.Or(cmp.Compare(a.Time, b.Time), a.Dot.Compare(b.Dot)); c != 0 {
		return c
	}
	return cmp.Or(strings.Compare(a.ContentType, b.ContentType), slices.Compare(a.Value, b.Value),
		slices.CompareFunc(a.Meta, b.Meta, func(p, q vclock.Pair) int {
			return cmp.Or(strings.Compare(p.Name, q.Name), strings.Compare(p.Value, q.Value))
		}), cmp.Compare(a.Expiry, b.Expiry))
}

// parseAll parses the values of the siblings, in order. ok is false if a value is not JSON, the
// content types differ, or the values exceed the limits.
func parseAll(live []*vclock.Sibling) (values []value, ok bool) {
	bytesLeft := MaxBytes
	p := parser{valuesLeft: MaxValues}
	media, ok := jsonMediaType(live[0].ContentType)
	if !ok {
		return nil, false
	}
	values = make([]value, 0, min(len(live), MaxValues))
	for _, s := range live {
		if m, ok := jsonMediaType(s.ContentType); !ok || !strings.EqualFold(m, media) {
			return nil, false
		}
		if bytesLeft -= len(s.Value); bytesLeft < 0 {
			return nil, false
		}
		v, ok := p.parse(s.Value)
		if !ok {
			return nil, false
		}
		values = append(values, v)
	}
	return values, true
}

// jsonMediaType returns the media type of a content type. ok is false unless it denotes JSON in
// UTF-8.
func jsonMediaType(contentType string) (media string, ok bool) {
	media, parameters, _ := strings.Cut(contentType, ";")
	media = strings.TrimSpace(media)
	const suffix = "+json"
	structured := len(media) > len(suffix) && strings.EqualFold(media[len(media)-len(suffix):], suffix)
	if !structured && !strings.EqualFold(media, "application/json") {
		return "", false
	}
	for p := range strings.SplitSeq(parameters, ";") {
		name, charset, _ := strings.Cut(strings.TrimSpace(p), "=")
		if strings.EqualFold(name, "charset") && !strings.EqualFold(strings.Trim(charset, `"`), "utf-8") {
			return "", false
		}
	}
	return media, true
}
