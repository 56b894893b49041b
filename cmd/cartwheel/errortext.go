package main

import (
	"net/http"
	"strings"

	"cartwheel/client"
)

// This file holds every comparison with the text of an error that has no typed form. The texts of nodes are released
// texts: released commands and clients match them too, so nodes must keep sending them. All other code uses errors.Is and
// errors.As.

// isUnknownRoute reports whether a node is too old to have the requested route, as opposed to a 404 for an unknown bucket
// type. The prefix is a released text.
func isUnknownRoute(e *client.StatusError) bool {
	return strings.HasPrefix(e.Message, "there is no such resource")
}

// isMemberDown reports whether a membership change was refused because a member is down. The phrase is a released text.
func isMemberDown(e *client.QuorumError) bool { return strings.Contains(e.Message, "does not answer") }

// statusMessage returns a node's error message on one line. It removes the heading that Riak's format requires, and the
// advice in a 401 or 429, because the command line gives its own. All three are released texts.
func statusMessage(e *client.StatusError) string {
	message := strings.TrimRight(strings.TrimPrefix(e.Message, "Error:\n"), "\n")
	switch e.Status {
	case http.StatusUnauthorized:
		message, _, _ = strings.Cut(message, ": send Authorization")
	case http.StatusTooManyRequests:
		message = strings.TrimSuffix(message, "; try again later")
	}
	return strings.ReplaceAll(message, "\n", "; ")
}

// isMalformedHTTP reports whether the response was not HTTP. Package net/http does not export a type for this error.
func isMalformedHTTP(err error) bool { return strings.Contains(err.Error(), "malformed HTTP") }

// withoutSentinel removes the text of a wrapped sentinel, which tells a user nothing new, from the text of an error.
func withoutSentinel(text string, sentinel error) string {
	name := plain(sentinel)
	return strings.TrimSuffix(strings.TrimPrefix(text, name+": "), ": "+name)
}
