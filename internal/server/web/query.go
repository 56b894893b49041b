package web

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Optional is a value that a request may omit.
type Optional[T any] struct {
	Value T
	Set   bool
}

// Or returns the value if it is set, and otherwise other.
func (o Optional[T]) Or(other T) T {
	if o.Set {
		return o.Value
	}
	return other
}

// MalformedQuery is the error message for a query that QueryValues cannot decode.
const MalformedQuery = "Malformed percent-encoding in the query"

// QueryValues decodes a raw query, and stores the value of names[i] in values[i]. It ignores other
// parameters, and uses the first value of a repeated one. ok is false if an escape is malformed.
func QueryValues(raw string, names []string, values []Optional[string]) (ok bool) {
	for raw != "" {
		var pair string
		pair, raw, _ = strings.Cut(raw, "&")
		name, value, _ := strings.Cut(pair, "=")
		name, err := url.QueryUnescape(name)
		if err == nil {
			value, err = url.QueryUnescape(value)
		}
		if err != nil {
			return false
		}
		if i := slices.Index(names, name); i >= 0 && !values[i].Set {
			values[i] = Optional[string]{Value: value, Set: true}
		}
	}
	return true
}

// JoinProblems joins the messages about invalid parameters into one line for a JSON error. A
// message may have a second line with a hint.
func JoinProblems(problems []string) string {
	lines := make([]string, len(problems))
	for i, problem := range problems {
		lines[i] = strings.ReplaceAll(strings.TrimSuffix(problem, "."), "\n", ". ")
	}
	return strings.Join(lines, "; ")
}

// SetBool parses the Boolean query parameter name into o. The value "default" leaves o unset.
// SetBool returns an error message, or "" if the value is valid.
func SetBool(o *Optional[bool], name, value string) string {
	switch {
	case strings.EqualFold(value, "true"):
		*o = Optional[bool]{Value: true, Set: true}
	case strings.EqualFold(value, "false"):
		*o = Optional[bool]{Value: false, Set: true}
	case strings.EqualFold(value, "default"):
	default:
		return name + " query parameter must be true or false"
	}
	return ""
}

// IsTrue reports whether a parameter's value means yes. It accepts the spellings of common
// languages, such as Python's True and PHP's 1.
func IsTrue(value string) bool {
	return strings.EqualFold(value, "true") || value == "1" || strings.EqualFold(value, "yes")
}

// SetTimeout parses a timeout in milliseconds into o. It returns an error message, or "" if the
// value is valid.
func SetTimeout(o *Optional[time.Duration], value string) string {
	// A 32-bit number of milliseconds allows 24 days, which is more than any request needs.
	ms, err := strconv.ParseInt(value, 10, 32)
	if err != nil {
		problem := fmt.Sprintf("Bad timeout value %.80q", value)
		if errors.Is(err, strconv.ErrRange) {
			return problem + "\nThe timeout is out of range. Its unit is milliseconds, such as timeout=5000."
		}
		return problem + "\nThe timeout must be a whole number of milliseconds, such as timeout=5000."
	}
	*o = Optional[time.Duration]{Value: time.Duration(ms) * time.Millisecond, Set: true}
	return ""
}
