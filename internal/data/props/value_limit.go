package props

import (
	"encoding/json"
	"fmt"
	"strconv"

	"cartwheel/internal/base/valuesize"
)

// ErrIgnoredValueLimit explains a max_value_bytes for which [Set.IgnoresValueLimit] is true.
var ErrIgnoredValueLimit = ignoredValueError(maxValueName)

// valueLimit accepts a number of bytes. Both "default" and null reset the property.
var valueLimit = parser[int]{normalizeValueLimit, positiveInt(valuesize.MaxLimit).decode}

func normalizeValueLimit(v any) (stored json.RawMessage, problem string) {
	if v == nil || v == "default" {
		return nil, ""
	}

	n, isInteger := asInteger(v)
	switch {
	case !isInteger || n < 1:
		return nil, fmt.Sprintf("give a whole number of bytes from 1 to %d, without a unit or quotes, or null for the default", valuesize.MaxLimit)
	case n > valuesize.MaxLimit:
		return nil, fmt.Sprintf("the highest limit is %d bytes (8 MB, which is less than 8 MiB)", valuesize.MaxLimit)
	}
	return mustMarshal(n), ""
}

// SetsValueLimit reports whether applying c to s would put a max_value_bytes into effect.
func (c Change) SetsValueLimit(s *Set) bool {
	return c.activatedValue(s, maxValueName) != nil
}

// IgnoresValueLimit reports whether clients see a max_value_bytes that is not the bucket's limit.
func (s *Set) IgnoresValueLimit(typ, bucket string) bool {
	shown := s.JSON(typ, bucket)[maxValueName]
	limit := s.Bucket(typ, bucket).MaxValueBytes
	return shown != nil && (limit == 0 || string(shown) != strconv.Itoa(limit))
}

// isNewValueLimit reports whether given is a valid limit that differs from the current one.
func isNewValueLimit(given, current json.RawMessage) bool {
	stored, _ := normalizeRaw(normalizeValueLimit, given)
	return stored != nil && !isSameJSON(given, current)
}
