package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"cartwheel/ring"
)

// QueryKey reads the query parameters type, bucket and key. Only type is optional.
func QueryKey(r *http.Request) (ring.Key, *Error) {
	q, err := url.ParseQuery(r.URL.RawQuery)
	key := ring.Key{Type: cmp.Or(q.Get("type"), ring.DefaultType), Bucket: q.Get("bucket"), Key: q.Get("key")}
	if err != nil || key.Bucket == "" || key.Key == "" {
		return key, BadRequest(BadParameter, "bucket and key are required: use ?bucket=BUCKET&key=KEY")
	}
	return key, CheckKeyLength(key)
}

// MaxNameBytes limits the combined length of bucket type, bucket and key, because they are part of
// every record and message.
const MaxNameBytes = 4096

// PathKey decodes the path variables type, bucket and key. A missing type is the default type, and
// a missing bucket or key is "". PathKey does not check that the type exists.
func PathKey(c *Context) (ring.Key, *Error) {
	k := ring.Key{Type: ring.DefaultType}
	for _, part := range [...]struct {
		name string
		to   *string
	}{{"type", &k.Type}, {"bucket", &k.Bucket}, {"key", &k.Key}} {
		escaped, ok := c.vars[part.name]
		if !ok {
			continue
		}
		s, err := DecodeSegment(escaped)
		if err != nil {
			return k, BadRequest(BadPath, err.Error())
		}
		*part.to = s
	}
	return k, CheckKeyLength(k)
}

// CheckKeyLength returns a 414 error if the names in k exceed MaxNameBytes.
func CheckKeyLength(k ring.Key) *Error {
	if len(k.Type)+len(k.Bucket)+len(k.Key) <= MaxNameBytes {
		return nil
	}
	return NewError(http.StatusRequestURITooLong, NameTooLong,
		"the bucket type, bucket and key together are longer than the limit of "+strconv.Itoa(MaxNameBytes)+" bytes\n")
}

// CheckType is like CheckTypeCreated, but also accepts a built-in type that its first use creates.
func (rt *Router) CheckType(k ring.Key) *Error {
	if k.Type != ring.DefaultType && rt.cfg.IsTypeAutomatic != nil && rt.cfg.IsTypeAutomatic(k.Type) {
		return nil
	}
	return rt.CheckTypeCreated(k)
}

// CheckTypeCreated returns a 404 error if the bucket type of k does not exist. While a consistent type is being
// created the error is a 503, because a client could take a 404 for a key without a value.
func (rt *Router) CheckTypeCreated(k ring.Key) *Error {
	switch {
	case k.Type == ring.DefaultType || rt.hasType(k.Type):
		return nil
	case rt.cfg.IsTypeBeingCreated != nil && rt.cfg.IsTypeBeingCreated(k.Type):
		return TryLater(Unavailable, "the consistent bucket type "+k.Type+" is being created; try again")
	case rt.hasType(k.Type): // The creation has finished since the first check.
		return nil
	}
	advice := Wording{V1: "; to create a type, send its properties with PUT /v1/types/TYPE/props"}
	switch k.Type {
	case "counter", "set", "gset", "map", "hll":
		text := "\nThe built-in bucket type for this data type is called " + k.Type + "s.\n"
		advice = Wording{text, text}
	}
	e := &Error{Status: http.StatusNotFound, Reason: UnknownType, IsMissing: func() bool { return !rt.hasType(k.Type) }}
	return e.Textf("Unknown bucket type: %s%s", Wording{fmt.Sprintf("%.255q", k.Type), fmt.Sprintf("%.255s", k.Type)}, advice)
}

func (rt *Router) hasType(name string) bool { return rt.cfg.HasType != nil && rt.cfg.HasType(name) }
