package web

import (
	"cmp"
	"fmt"
	"net/http"

	"cartwheel/internal/server/auth"
	"cartwheel/ring"
)

// Permission is the access that a route requires of its caller. The order of the constants matters
// to isBucketScoped and isAudited.
type Permission uint8

const (
	// Public needs no token.
	Public Permission = iota + 1
	// AnyToken needs a token of any role. The response must not reveal bucket names or keys that the token may not read.
	AnyToken
	// ReadType needs read access to at least one bucket of the path's type. The handler must omit
	// the other buckets; see Context.RestrictedToken.
	ReadType
	// ReadBucket needs the read role for the bucket in the path.
	ReadBucket
	// ReadQueriedBucket needs the read role for the bucket that QueryKey finds in the query.
	ReadQueriedBucket
	// WriteBucket needs the write role for the bucket in the path.
	WriteBucket
	// AdminBucket needs the admin role for the bucket in the path.
	AdminBucket
	// AdminCluster needs the admin role for all buckets.
	AdminCluster
	// AdminProcess is like AdminCluster, but if the node requires no tokens, the caller must be on
	// the same machine.
	AdminProcess
)

// isBucketScoped reports whether the permission applies to a bucket or bucket type. Only requests
// with such a permission are rate limited.
func (need Permission) isBucketScoped() bool { return ReadType <= need && need <= AdminBucket }

// isAudited reports whether requests with this permission are written to the audit log even if they
// are allowed.
func (need Permission) isAudited() bool { return need >= AdminBucket }

// targetKey returns the type and bucket that the permission is checked for. It uses the same
// parsers as the handlers, so no encoding can make the check and the handler see different buckets.
// Parse errors are left for the handler to report.
func (need Permission) targetKey(c *Context, r *http.Request) (key ring.Key) {
	if need == ReadQueriedBucket {
		key, _ = QueryKey(r)
	} else if need.isBucketScoped() {
		key, _ = PathKey(c)
	}
	return key
}

// isGrantedTo reports whether the token has this permission for the type and bucket of key.
func (need Permission) isGrantedTo(t *auth.Token, key ring.Key) bool {
	switch need {
	case Public, AnyToken:
		return true
	case ReadType:
		return t.Sees(key.Type)
	case ReadBucket, ReadQueriedBucket:
		return t.Allows(auth.Read, key.Type, key.Bucket)
	case WriteBucket:
		return t.Allows(auth.Write, key.Type, key.Bucket)
	case AdminBucket:
		return t.Allows(auth.Admin, key.Type, key.Bucket)
	case AdminCluster, AdminProcess:
		return t.AllowsAll(auth.Admin)
	}
	return false
}

// deniedMessage returns the text of a 403 response, which compares the token's role with the
// required one.
func (need Permission) deniedMessage(t *auth.Token, key ring.Key) string {
	has, wanted := "all buckets", "the admin role for all buckets"
	if len(t.Buckets) > 0 {
		has = fmt.Sprint(t.Patterns())
	}
	switch need {
	case ReadType:
		wanted = "the read role for a bucket of this type"
	case ReadBucket, ReadQueriedBucket:
		wanted = "the read role for this bucket"
	case WriteBucket:
		wanted = "the write role for this bucket"
	case AdminBucket:
		wanted = "the admin role for this bucket"
	}
	if key.Bucket != "" {
		wanted += fmt.Sprintf(", which a token names as %q", cmp.Or(key.Type, "default")+"/"+key.Bucket)
	}
	return fmt.Sprintf("Permission denied: the token %s has the %s role for %s, but this request requires %s\n", t.Name, t.Role, has, wanted)
}

// RestrictedToken returns the caller's token if the response must omit the buckets that the token
// may not read. It returns nil if the caller may see all buckets.
func (c *Context) RestrictedToken() *auth.Token {
	if !c.caller.isEnforced() || c.caller.token.AllowsAll(auth.Read) {
		return nil
	}
	return c.caller.token
}
