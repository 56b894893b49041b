package httpapi

import (
	"context"
	"fmt"
	"net/http"

	"cartwheel/internal/data/listing"
	"cartwheel/internal/server/auth"
	"cartwheel/ring"
)

// right is what a route needs of its caller. Every route names one.
type right uint8

const (
	anybody      right = iota + 1
	anyToken           // the answer names no bucket and no key
	readType           // some bucket of the path's type; the handler leaves out the others
	readBucket         // of the path
	readQueried        // the bucket that the query names
	writeBucket        // of the path
	adminBucket        // of the path
	adminCluster       // an admin of all buckets
	adminProcess       // the same, and where no tokens are required, a caller on this machine
)

// aboutBuckets reports whether the request names a type or a bucket. Only such requests are limited.
func (need right) aboutBuckets() bool { return readType <= need && need <= adminBucket }

// audited reports whether the request is recorded even if it is allowed.
func (need right) audited() bool { return need >= adminBucket }

// subject returns the key that a request is about. The handlers call the same functions, so no spelling can name one
// bucket to the check and another to them. They also refuse what is malformed.
func (need right) subject(x *exchange, r *http.Request) (key ring.Key) {
	if need == readQueried {
		key, _ = queryKey(r)
	} else if need.aboutBuckets() {
		key, _ = pathKey(x)
	}
	return key
}

// heldBy is the rule.
func (need right) heldBy(t *auth.Token, key ring.Key) bool {
	switch need {
	case anybody, anyToken:
		return true
	case readType:
		return t.Sees(key.Type)
	case readBucket, readQueried:
		return t.Allows(auth.Read, key.Type, key.Bucket)
	case writeBucket:
		return t.Allows(auth.Write, key.Type, key.Bucket)
	case adminBucket:
		return t.Allows(auth.Admin, key.Type, key.Bucket)
	case adminCluster, adminProcess:
		return t.AllowsAll(auth.Admin)
	}
	return false
}

// lackedBy tells a caller what its token has, and what it would need.
func (need right) lackedBy(t *auth.Token) string {
	has, wanted := "all buckets", "the admin role for all buckets"
	if len(t.Buckets) > 0 {
		has = fmt.Sprint(t.Patterns())
	}
	switch need {
	case readType:
		wanted = "the read role for a bucket of this type"
	case readBucket, readQueried:
		wanted = "the read role for this bucket"
	case writeBucket:
		wanted = "the write role for this bucket"
	case adminBucket:
		wanted = "the admin role for this bucket"
	}
	return fmt.Sprintf("Permission denied: the token %s has the %s role for %s, but this request requires %s\n", t.Name, t.Role, has, wanted)
}

// confined returns the caller's token if answers must leave out the names of buckets that it may not read, else nil.
func (x *exchange) confined() *auth.Token {
	if !x.caller.enforced() || x.caller.token.AllowsAll(auth.Read) {
		return nil
	}
	return x.caller.token
}

// visibleNames lists what the caller may see. Limits, counts and continuations come after it, so they tell of nothing else.
func (x *exchange) visibleNames(ctx context.Context, q listing.Query, visit func([]string) error) error {
	t := x.confined()
	if t == nil || q.Bucket != "" {
		return x.api.names(ctx, q, visit)
	}
	q.Limit = 0 // hidden names would use it up; the visitor ends the list
	return x.api.names(ctx, q, func(names []string) error {
		var visible []string
		for _, name := range names {
			if t.Allows(auth.Read, q.Type, name) {
				visible = append(visible, name)
			}
		}
		if len(visible) == 0 {
			return nil
		}
		return visit(visible)
	})
}

// visibleTypes returns the types in which the caller may read something.
func (x *exchange) visibleTypes() []string {
	t, visible := x.confined(), []string{}
	for _, name := range x.api.cfg.Properties.Set().Types() {
		if t == nil || t.Sees(name) {
			visible = append(visible, name)
		}
	}
	return visible
}
