package objects

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"cartwheel/internal/data/register"
	"cartwheel/internal/server/web"
	"cartwheel/vclock"
)

// This file converts the conditional headers of a request in a consistent type into conditions on the key's version.

// maxVersionTags limits the length of the lists in If-Match and If-None-Match.
const maxVersionTags = 64

// nonAtomicWarning is the warning for a conditional write in an ordinary bucket.
const nonAtomicWarning = "This conditional write is not atomic, so concurrent writers can all succeed; " +
	"for a compare-and-set, use a consistent bucket type such as /types/consistent."

// versionConditions holds the conditions of a write.
type versionConditions struct {
	list []register.Condition
	// statuses has the HTTP status with which each condition refuses the write. Every attempt of a write has the same
	// conditions in the same order, so the index that the key remembers for a refusal also applies to a retry.
	statuses []int
	// hasInvalidTag says that If-Match has a tag which is no version, and which therefore never matches.
	hasInvalidTag bool
}

func (v *versionConditions) add(c register.Condition, status int) {
	v.list, v.statuses = append(v.list, c), append(v.statuses, status)
}

// parseVersionConditions returns the conditions in the headers of a write. Every header that is present, even an empty one,
// becomes a condition or an error. If requireContext is true, a write without any condition may only create a value.
func parseVersionConditions(h http.Header, bind contextBinding, requireContext bool) (v versionConditions, e *web.Error) {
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
		v.hasInvalidTag = v.hasInvalidTag || !valid
		v.add(register.Condition{Negated: negated, Versions: versions}, http.StatusPreconditionFailed)
	}
	for _, header := range [...]struct {
		name   string
		status int
	}{{"X-Riak-If-Not-Modified", http.StatusConflict}, {"X-Riak-Vclock", http.StatusPreconditionFailed}} {
		if len(h[header.name]) == 0 {
			continue
		}
		version, e := parseVersionContext(header.name, web.HeaderValue(h, header.name), bind)
		if e != nil {
			return v, e
		}
		v.add(hasVersion(version), header.status)
	}
	if len(v.list) == 0 && len(h[web.VersionHeader]) > 0 { // The client means a condition, and would overwrite any version.
		return v, web.BadRequest(web.BadHeader, "X-Cartwheel-Version is a response header and is not a condition, so nothing was "+
			"written; send the version in If-Match instead")
	}
	if requireContext && len(v.list) == 0 {
		v.add(hasVersion(0), http.StatusPreconditionRequired)
	}
	return v, nil
}

// hasVersion returns the condition that the key has the given version, or has no value if the version is 0.
func hasVersion(version uint64) register.Condition {
	if version == 0 {
		return register.Condition{Negated: true}
	}
	return register.Condition{Versions: []uint64{version}}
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
		versions, valid = append(versions, version), valid && version != 0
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
func parseVersionContext(name, text string, bind contextBinding) (uint64, *web.Error) {
	clock, err := vclock.DecodeContext(text, bind.keyHash)
	if err != nil && isSessionToken(text, bind) {
		return 0, tokenAsContextError(name)
	}
	version, isVersion := register.VersionOfClock(clock)
	if err != nil || !isVersion {
		return 0, web.BadRequest(web.BadContext, name+" is not a context of this key: it is empty or corrupt, or belongs to an ordinary "+
			"object, another key or another cluster; read this key and use the X-Riak-Vclock from that response")
	}
	return version, nil
}

// withQuotedVersions returns the read r with quotes around the bare versions in its conditional headers, which can then be
// compared as ETags. It does not modify r.
func withQuotedVersions(r *http.Request) *http.Request {
	result := r
	for _, name := range [...]string{"If-Match", "If-None-Match"} {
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
