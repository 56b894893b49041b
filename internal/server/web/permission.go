package web

import (
	"fmt"
	"net/http"

	"cartwheel/internal/server/auth"
	"cartwheel/ring"
)

// Permission is what a route needs of its caller. Every route names one.
type Permission uint8

const (
	Public            Permission = iota + 1
	AnyToken                     // the answer names no bucket and no key
	ReadType                     // some bucket of the path's type; the handler leaves out the others
	ReadBucket                   // of the path
	ReadQueriedBucket            // the bucket that the query names
	WriteBucket                  // of the path
	AdminBucket                  // of the path
	AdminCluster                 // an admin of all buckets
	AdminProcess                 // the same, and where no tokens are required, a caller on this machine
)

// aboutBuckets reports whether the request names a type or a bucket. Only such requests are limited.
func (need Permission) aboutBuckets() bool { return ReadType <= need && need <= AdminBucket }

// audited reports whether the request is recorded even if it is allowed.
func (need Permission) audited() bool { return need >= AdminBucket }

// subject returns the key that a request is about. The handlers call the same functions, so no spelling can name one
// bucket to the check and another to them. They also refuse what is malformed.
func (need Permission) subject(c *Context, r *http.Request) (key ring.Key) {
	if need == ReadQueriedBucket {
		key, _ = QueryKey(r)
	} else if need.aboutBuckets() {
		key, _ = PathKey(c)
	}
	return key
}

// heldBy is the rule.
func (need Permission) heldBy(t *auth.Token, key ring.Key) bool {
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

// lackedBy tells a caller what its token has, and what it would need.
func (need Permission) lackedBy(t *auth.Token) string {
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
	return fmt.Sprintf("Permission denied: the token %s has the %s role for %s, but this request requires %s\n", t.Name, t.Role, has, wanted)
}

// RestrictedToken returns the caller's token if answers must leave out the names of buckets that it may not read, else nil.
func (c *Context) RestrictedToken() *auth.Token {
	if !c.caller.enforced() || c.caller.token.AllowsAll(auth.Read) {
		return nil
	}
	return c.caller.token
}
