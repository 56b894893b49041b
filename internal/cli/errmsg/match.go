package errmsg

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"cartwheel/client"
)

// This file holds every comparison with the text of an error that has no typed form. The texts of nodes are released
// texts: released commands and clients match them too, so nodes must keep sending them. All other code uses errors.Is and
// errors.As.

// IsUnknownRoute reports whether a node is too old to have the requested route, as opposed to a 404
// for an unknown bucket type. It matches a prefix that released nodes send, which must not change.
func IsUnknownRoute(e *client.StatusError) bool {
	return strings.HasPrefix(e.Message, "there is no such resource")
}

// IsMemberDown reports whether a membership change was refused because a member is down. It matches
// a phrase that released nodes send, which must not change.
func IsMemberDown(e *client.QuorumError) bool { return strings.Contains(e.Message, "does not answer") }

// statusMessage returns a node's error message on one line, with rejected bucket properties
// converted from JSON to text. It removes the headings that Riak's format requires, and the advice
// in a 401 or 429, because the command line gives its own. The texts that it matches come from
// released nodes, and must not change.
func statusMessage(e *client.StatusError) string {
	message := strings.TrimRight(strings.TrimPrefix(e.Message, "Error:\n"), "\n")
	switch e.Status {
	case http.StatusBadRequest:
		// Riak's first line names the write quorums even for a read, and the second line has the same facts.
		if first, rest, ok := strings.Cut(message, "\n"); ok && strings.HasPrefix(first, "Specified w/dw/pw/node_confirms") {
			message = rest
		}
		message = cmp.Or(describeProperties(message), message)
	case http.StatusUnauthorized:
		message, _, _ = strings.Cut(message, ": send Authorization")
	case http.StatusTooManyRequests:
		message = strings.TrimSuffix(message, "; try again later")
	}
	return strings.ReplaceAll(message, "\n", "; ")
}

// missingDataType returns the node's explanation if e rejects an operation because the bucket type has no data type. As in
// Riak, that response has the status 403, although it is not about permissions.
func missingDataType(e *client.StatusError) (reason string, ok bool) {
	reason, ok = strings.CutPrefix(e.Message, "Bucket datatype 'undefined' is not a supported type.\n")
	return strings.TrimSpace(reason), ok && e.Status == http.StatusForbidden
}

// validValues says what a bucket property accepts, by the code with which a node rejects a value.
var validValues = map[string]string{
	"not_boolean":             "true or false",
	"not_integer":             "a whole number in the allowed range",
	"not_valid_quorum":        "a number of replicas, one, quorum or all",
	"not_valid_read_repair":   "before or after",
	"not_valid_resolve":       "siblings, lww, union, max or json_merge",
	"not_seconds_or_duration": "a number of seconds, or a duration such as 30m",
	"not_valid_datatype":      "counter, set, gset, map or hll",
	"not_between_4_and_16":    "a whole number from 4 to 16",
}

// describeProperties turns a node's JSON object of rejected properties into text. It returns "" for any other message.
func describeProperties(message string) string {
	var codes map[string]string
	if json.Unmarshal([]byte(message), &codes) != nil {
		return ""
	}
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(codes)) {
		if valid, ok := validValues[codes[name]]; ok {
			parts = append(parts, name+" must be "+valid+" ("+codes[name]+")")
		} else {
			parts = append(parts, name+": "+codes[name])
		}
	}
	return strings.Join(parts, "; ")
}

// isMalformedHTTP reports whether the response was not HTTP. Package net/http does not export a type for this error.
func isMalformedHTTP(err error) bool { return strings.Contains(err.Error(), "malformed HTTP") }

// withoutSentinel removes the text of a wrapped sentinel, which tells a user nothing new, from the text of an error.
func withoutSentinel(text string, sentinel error) string {
	name := Plain(sentinel)
	return strings.TrimSuffix(strings.TrimPrefix(text, name+": "), ": "+name)
}
