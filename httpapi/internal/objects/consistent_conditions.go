package objects

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/model/register"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// This file converts the conditional headers of a request in a consistent type into conditions on the key's version.

// maxVersionTags limits the length of the lists in If-Match and If-None-Match.
const maxVersionTags = 64

// VersionConditions implements [keyops.Source]. Every conditional header that is present, even an empty one, becomes a
// condition or an error.
func (q *Request) VersionConditions() (v keyops.VersionConditions, _ error) {
	h := q.header
	if len(h["If-Unmodified-Since"]) > 0 {
		return v, web.BadRequest(web.BadHeader, "If-Unmodified-Since is not allowed on a write in a consistent bucket type, "+
			"because a date does not identify a version; use If-Match with the version instead")
	}
	for _, name := range [...]string{"If-Match", "If-None-Match"} {
		if len(h[name]) == 0 {
			continue
		}
		versions, valid, e := parseVersionList(name, web.HeaderValue(h, name))
		if e != nil {
			return v, e
		}
		negated := name == "If-None-Match"
		if negated && !valid { // A tag that never matches would make the write unconditional.
			return v, web.BadRequest(web.BadHeader, `If-None-Match ("if_none_match" in a batch) must be * or a list of versions `+
				`such as "1048577", without the prefix W/; in a shell, put quotes around the header`)
		}
		v.HasInvalidTag = v.HasInvalidTag || !valid
		v.Add(register.Condition{Negated: negated, Versions: versions}, keyops.ConditionFailed)
	}
	for _, header := range [...]struct {
		name string
		code keyops.Code
	}{{"X-Riak-If-Not-Modified", keyops.Conflict}, {"X-Riak-Vclock", keyops.ConditionFailed}} {
		if len(h[header.name]) == 0 {
			continue
		}
		version, e := parseVersionContext(header.name, web.HeaderValue(h, header.name), q.KeyHash)
		if e != nil {
			return v, e
		}
		v.Add(keyops.HasVersion(version), header.code)
	}
	if v.IsEmpty() && len(h[web.VersionHeader]) > 0 { // The client means a condition, and would overwrite any version.
		return v, web.BadRequest(web.BadHeader, "X-Cartwheel-Version is a response header and is not a condition, so nothing was "+
			"written; send the version in If-Match instead")
	}
	return v, nil
}

// parseVersionList parses the list in the named header. The result is nil for "*". A tag that is no version becomes 0,
// which no value has, and makes valid false.
func parseVersionList(name, list string) (versions []uint64, valid bool, e *web.Error) {
	if strings.TrimSpace(list) == "*" {
		return nil, true, nil
	}
	if strings.Count(list, ",") >= maxVersionTags {
		return nil, false, web.BadRequest(web.BadHeader, fmt.Sprintf("%s has more than %d versions; send fewer versions", name, maxVersionTags))
	}
	valid = true
	for tag := range strings.SplitSeq(list, ",") {
		version := parseVersionTag(tag)
		versions = append(versions, version)
		valid = valid && version != 0
	}
	return versions, valid, nil
}

// parseVersionTag returns the version in a strong ETag, or 0 if it has none. The quotes are optional, and the ETag of a
// compressed response names the same version.
func parseVersionTag(tag string) uint64 {
	tag = strings.TrimSpace(tag)
	if len(tag) >= 2 && tag[0] == '"' && tag[len(tag)-1] == '"' {
		tag = tag[1 : len(tag)-1]
	}
	version, err := strconv.ParseUint(strings.TrimSuffix(tag, gzipSuffix), 10, 63)
	if err != nil || tag[0] == '0' {
		return 0
	}
	return version
}

// parseVersionContext returns the version in the context that the named header carries. It is 0 for the context of a 404.
func parseVersionContext(name, text string, keyHash uint64) (uint64, *web.Error) {
	clock, err := vclock.DecodeContext(text, keyHash)
	if err != nil && isSessionToken(text, keyHash) {
		return 0, tokenAsContextError(name)
	}
	version, isVersion := register.VersionOfClock(clock)
	if err != nil || !isVersion {
		return 0, web.Errorf(http.StatusBadRequest, web.BadContext, "%s is not a context of this key: it is empty or corrupt, or belongs to an ordinary "+
			"object, another key or another cluster; read this key and use the %s from that response\n", web.HeaderName(name), web.HeaderName("X-Riak-Vclock"))
	}
	return version, nil
}

// withQuotedVersions returns the read r with quotes around the bare versions in its conditional headers, which can then be
// compared as ETags. It does not modify r.
func withQuotedVersions(r *http.Request) *http.Request {
	result := r
	for _, name := range [...]string{"If-Match", "If-None-Match", "If-Range"} {
		if len(r.Header[name]) == 0 {
			continue
		}
		tags := strings.SplitN(web.HeaderValue(r.Header, name), ",", maxVersionTags)
		for i, tag := range tags {
			if tag = strings.TrimSpace(tag); parseVersionTag(tag) != 0 && tag[0] != '"' {
				tags[i] = `"` + tag + `"`
			}
		}
		result = result.Clone(r.Context())
		result.Header[name] = []string{strings.Join(tags, ",")}
	}
	return result
}
