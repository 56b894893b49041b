package client

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Key identifies an object by its bucket type, bucket and key. Bucket and Key may contain any
// bytes, but must not be empty. An empty Type means "default", except that it means "counters" for
// [Client.Increment], [Client.Apply] and [Client.GetTyped].
type Key struct{ Type, Bucket, Key string }

// String returns the key for display, as bucket/key or type/bucket/key.
func (k Key) String() string {
	if k.Type == "" || k.Type == "default" {
		return k.Bucket + "/" + k.Key
	}
	return k.Type + "/" + k.Bucket + "/" + k.Key
}

// urlPath returns the escaped URL path of the object, or an error if the bucket or key is empty.
func (k Key) urlPath() (string, error) {
	if k.Bucket == "" || k.Key == "" {
		return "", fmt.Errorf("client: bucket and key must not be empty: %w", ErrBadRequest)
	}
	return typePath(k.Type) + "/buckets/" + escapeSegment(k.Bucket) + "/keys/" + escapeSegment(k.Key), nil
}

// Bucket identifies a bucket, which is a namespace for keys. An empty Type means "default".
type Bucket struct{ Type, Name string }

// Key returns the [Key] with the given name in this bucket.
func (b Bucket) Key(key string) Key { return Key{Type: b.Type, Bucket: b.Name, Key: key} }

// String returns the bucket for display, as bucket or type/bucket.
func (b Bucket) String() string {
	if b.Type == "" || b.Type == "default" {
		return b.Name
	}
	return b.Type + "/" + b.Name
}

// urlPath returns the escaped URL path of the bucket, or an error if its name is empty.
func (b Bucket) urlPath() (string, error) {
	if b.Name == "" {
		return "", fmt.Errorf("client: the bucket must not be empty: %w", ErrBadRequest)
	}
	return typePath(b.Type) + "/buckets/" + escapeSegment(b.Name), nil
}

// typePath returns the URL path prefix of a bucket type, which is empty for the default type.
func typePath(name string) string {
	if name == "" || name == "default" {
		return ""
	}
	return "/types/" + escapeSegment(name)
}

// escapeSegment escapes a path segment so that any byte string arrives unchanged. Unlike
// url.PathEscape, it also escapes "+", which the server reads as a space, and the segments "." and
// "..", which would be resolved as relative paths.
func escapeSegment(s string) string {
	if s == "." || s == ".." {
		return strings.Repeat("%2E", len(s))
	}
	return strings.ReplaceAll(url.QueryEscape(s), "+", "%20")
}

// Value is one value of an object, with its metadata.
type Value struct {
	// ContentType is the media type of Body. The default for a write is "application/octet-stream".
	ContentType string
	// ContentEncoding is stored with the value. The client neither encodes nor decodes Body.
	ContentEncoding string
	// Meta is user metadata. A read returns the names in lower case, because HTTP does not preserve
	// their case.
	Meta map[string]string
	// Extra has the Link and X-Riak-Index-* headers. Preserve it when you put a modified value
	// back, as [Client.Update] does.
	Extra http.Header
	// Body is the content of the value. It may be empty, but a nil Body needs a ContentType.
	Body []byte

	// TTL makes a written value expire after this duration, according to the server's clock. If
	// neither TTL nor ExpireAt is set, the bucket's property ttl applies, if there is one. A read
	// leaves TTL zero.
	TTL time.Duration
	// ExpireAt makes a written value expire at this time. It is ignored if TTL is set. A read
	// leaves ExpireAt zero, so copy Expires to ExpireAt to keep the expiry time of a value that you
	// put back, or use [Client.Update].
	ExpireAt time.Time

	// A read sets the following fields, and a write ignores them.
	VTag         string    // identifies this value among its siblings; see GetOptions.VTag
	LastModified time.Time // in whole seconds; zero if unknown, as within the second of the write
	Expires      time.Time // when the value expires; zero if it does not
	Deleted      bool      // the value is a tombstone, and Body is empty
}

// isUnset reports whether v has neither a body nor a content type. The client sends no default type for such a value, so
// that the node refuses it instead of erasing the stored value.
func (v Value) isUnset() bool { return v.Body == nil && v.ContentType == "" }

// Object is the state of a key: its values, and the context with which a write replaces them.
type Object struct {
	// Context is the object's vector clock in an opaque encoding. Pass it to the write that
	// replaces these values.
	Context string
	// Values has the key's only value, or all of its siblings in the server's order. A sibling may
	// be a tombstone; see [Value.Deleted]. The caller may modify the slice.
	Values []Value
	// Siblings is true if the key has several concurrent values. In that case, [Client.Head] leaves
	// Values empty.
	Siblings bool
	// ETag identifies this version of the object for use in [Conditions]. It changes with every
	// write, and is empty if the response had none.
	ETag string
	// Version is the version of the value in a consistent bucket type, and 0 in any other type. It rises
	// with every write of the key, also across deletions, but not in steps of one.
	Version uint64
	// RefreshAt is when a copy of the object must be read again, or zero. At that time a sibling expires, which
	// can change the value that the bucket's property "resolve" produces.
	RefreshAt time.Time
	// Receipt reports how many replicas took part in the request.
	Receipt Receipt
}

// Receipt reports how many replicas took part in a request. It counts only the replicas that had
// responded when the coordinator sent its response, and slower replicas still receive a write. It
// is the zero value if the response had no X-Cartwheel-Receipt header.
type Receipt struct {
	Replicas  int    // the number of distinct nodes that responded
	Primaries int    // how many of those nodes are owners of the key
	Fallbacks int    // how many of those nodes are fallbacks for an unreachable owner
	Durable   int    // how many of those nodes synced the write to disk
	N         int    // the bucket's n_val, or the number of members if that is smaller
	Ring      uint64 // the version of the coordinator's ring
	Lossy     bool   // the bucket keeps one value per key, and discards concurrent writes
	// Zones has the number of replicas that responded in each zone, such as "east:2,west:0", if the request used
	// [LocalQuorum] or [EachQuorum]. With LocalQuorum, the counts above, including N, cover only the local zone.
	Zones string
	// Consistency is the request's named consistency level, if it had one.
	Consistency string
	// Resolved is the rule with which the server merged siblings into one value; see
	// [GetOptions.Resolve]. It is empty if the server merged nothing.
	Resolved string
	// Expired is the number of expired values that a read omitted.
	Expired int
	// Stale is the number of owners that a read found to have missed a write, and that read repair
	// updates. It says nothing about the owners that the read did not ask.
	Stale int
	// Version is the version that the request has read or created in a consistent bucket type. A delete
	// also creates a version.
	Version uint64
	// Extra has the fields that this client does not know or cannot parse. It is nil if there are
	// none.
	Extra map[string]string
	text  string
}

// String returns the receipt as the server sent it.
func (r Receipt) String() string { return r.text }

// parseReceipt parses an X-Cartwheel-Receipt header. It keeps unknown and malformed fields in
// Extra, so that a newer server cannot break an older client.
func parseReceipt(s string) Receipt {
	r := Receipt{text: s}
	for field := range strings.FieldsSeq(s) {
		name, value, _ := strings.Cut(field, "=")
		if !r.setField(name, value) {
			if r.Extra == nil {
				r.Extra = make(map[string]string)
			}
			r.Extra[name] = value
		}
	}
	return r
}

// setField parses one field of a receipt into r. It returns false if the field is unknown or
// malformed.
func (r *Receipt) setField(name, value string) bool {
	switch name {
	case "replicas":
		return parseCount(value, &r.Replicas)
	case "primaries":
		return parseCount(value, &r.Primaries)
	case "fallbacks":
		return parseCount(value, &r.Fallbacks)
	case "durable":
		return parseCount(value, &r.Durable)
	case "n":
		return parseCount(value, &r.N)
	case "expired":
		return parseCount(value, &r.Expired)
	case "stale":
		return parseCount(value, &r.Stale)
	case "ring":
		ring, err := strconv.ParseUint(value, 10, 64)
		if err != nil {
			return false
		}
		r.Ring = ring
	case "lossy":
		lossy, err := strconv.ParseBool(value)
		if err != nil {
			return false
		}
		r.Lossy = lossy
	case "zones":
		r.Zones = value
	case "consistency":
		r.Consistency = value
	case "resolved":
		r.Resolved = value
	default:
		return false
	}
	return true
}

// parseCount parses text into count. It returns false, and leaves count unchanged, if text is malformed.
func parseCount(text string, count *int) bool {
	n, err := strconv.ParseUint(text, 10, 31)
	if err == nil {
		*count = int(n)
	}
	return err == nil
}
