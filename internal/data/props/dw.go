package props

import (
	"bytes"
	"encoding/json"
	"maps"
	"strconv"
)

const (
	dwName = "dw"
	// dwFollowsWName is a derived property that says whether dw is unset. Riak's clients expect an unset dw to be shown as
	// "quorum", which looks the same as an explicit dw=quorum. This property tells the two apart, both for a reader and
	// for a client that sends back all the properties that it has read. It is never stored.
	dwFollowsWName = "dw_follows_w"
)

// EffectiveDW returns the dw of a write with the given w, if the request has no dw of its own. For a delete, w is
// usually the bucket's rw. An explicit dw property applies as it is. Otherwise dw is the smaller of a majority and w,
// or w itself if w has zones. The result is never 0, because a write must be stored on at least one replica.
//
// The write path and the assessment of data loss must agree on this rule, so both call this method.
func (p Properties) EffectiveDW(w Quorum) Quorum {
	dw := p.DW
	if p.DWFollowsW && (w.IsZoned() || w >= 0 && int(w) < p.Replicas()/2+1) {
		dw = w
	}
	if dw == 0 {
		return 1
	}
	return dw
}

// applyDWFollowsW interprets dw_follows_w in a client's change, whose other values are already in c. If the client
// sends back an unset dw as it was shown, dw stays unset. It returns the problem with the value, or "".
func (c *Change) applyDWFollowsW(raw json.RawMessage) (problem string) {
	follows, problem := normalizeRaw(normalizeBool, raw)
	dw, hasDW := c.values[dwName]
	switch {
	case problem != "":
		return problem
	case !hasDW:
		return notSettable // The client has to set dw itself, to a quorum or to "default".
	case string(follows) == "true" && bytes.Equal(dw, []byte(schema[dwName].defaultJSON)):
		c.values[dwName], c.echoesUnsetDW = nil, true
	}
	return ""
}

// keepingExplicitDW returns c, modified so that a client that sends back outdated properties does
// not unset an explicit dw.
//
// Sending dw=quorum with dw_follows_w=true normally unsets dw. However, an older node stores
// dw_follows_w when a client sends it back, and keeps showing it after dw has been set. If the
// bucket or its type has such a stored value, the result therefore sets dw=quorum instead.
// dw=default still unsets dw.
func (c Change) keepingExplicitDW(s *Set) Change {
	isStored := func(k bucketKey) bool { return s.entry(k) != nil && s.entry(k).props[dwFollowsWName].value != nil }
	e := s.entry(c.key)
	if c.echoesUnsetDW && e != nil && e.props[dwName].value != nil && (isStored(c.key) || isStored(typeKey(c.key.typ))) {
		c.values = maps.Clone(c.values)
		c.values[dwName] = json.RawMessage(schema[dwName].defaultJSON)
	}
	return c
}

// showDWFollowsW adds dw_follows_w, which is true if dw is unset, to the properties that a client
// is shown.
func (p Properties) showDWFollowsW(shown map[string]json.RawMessage) {
	shown[dwFollowsWName] = json.RawMessage(strconv.FormatBool(p.DWFollowsW))
}
