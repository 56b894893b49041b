package web

import (
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Optional is a value that a request may leave out.
type Optional[T any] struct {
	Value T
	Set   bool
}

// Or returns the value if it is set, else the other one.
func (o Optional[T]) Or(other T) T {
	if o.Set {
		return o.Value
	}
	return other
}

// MalformedQuery is the problem of a query of which queryValues makes nothing.
const MalformedQuery = "Malformed percent-encoding in the query"

// QueryValues finds the parameters with these names in a raw query, and puts their values at the same places. Of a
// repeated parameter the first counts, others are ignored. ok is false if an escape is malformed.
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
			values[i] = Optional[string]{value, true}
		}
	}
	return true
}

// JoinProblems joins problems for an error in JSON. A problem may have a second line with a hint.
func JoinProblems(problems []string) string {
	lines := make([]string, len(problems))
	for i, problem := range problems {
		lines[i] = strings.ReplaceAll(strings.TrimSuffix(problem, "."), "\n", ". ")
	}
	return strings.Join(lines, "; ")
}

func SetBool(o *Optional[bool], name, value string) string {
	switch {
	case strings.EqualFold(value, "true"):
		*o = Optional[bool]{true, true}
	case strings.EqualFold(value, "false"):
		*o = Optional[bool]{false, true}
	case strings.EqualFold(value, "default"):
	default:
		return name + " query parameter must be true or false"
	}
	return ""
}

// IsTrue reports whether a value says yes, as programs write it: Python's True, PHP's 1. What else
// there may be means no.
func IsTrue(value string) bool {
	return strings.EqualFold(value, "true") || value == "1" || strings.EqualFold(value, "yes")
}

func SetTimeout(o *Optional[time.Duration], value string) string {
	// 32 bits of milliseconds are 24 days, which no request takes.
	ms, err := strconv.ParseInt(value, 10, 32)
	if err != nil {
		problem := "Bad timeout value " + strconv.Quote(value)
		if errors.Is(err, strconv.ErrRange) {
			return problem + "\nThe timeout is out of range. Its unit is milliseconds, such as timeout=5000."
		}
		return problem + "\nThe timeout must be a whole number of milliseconds, such as timeout=5000."
	}
	*o = Optional[time.Duration]{time.Duration(ms) * time.Millisecond, true}
	return ""
}
