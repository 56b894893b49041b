package objects

import (
	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/keyops"
)

// Result is the JSON form of an object.
type Result = render.Result

// FormatExpiry is [keyops.FormatExpiry].
func FormatExpiry(expiry int64) string { return keyops.FormatExpiry(expiry) }
