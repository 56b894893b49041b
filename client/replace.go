package client

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
)

// ErrReplaceUnsupported means that [PutOptions.Replace] has reached only nodes older than 0.8.0. Such a node writes nothing.
var ErrReplaceUnsupported = errors.New("a put that replaces without a context needs version 0.8.0 or later")

// lacksV1 reports whether the response to a request below /v1 comes from a node without those routes. All errors of those
// routes have a code.
func (r *response) lacksV1() bool {
	var body struct{ Code string }
	return r.status == http.StatusNotFound && (json.Unmarshal(r.body, &body) != nil || body.Code == "")
}

// rejectsRoutedHeader reports whether the response comes from a node up to version 0.11.0, which
// does not accept headerRouted below /v1. Such a node has written nothing.
func (r *response) rejectsRoutedHeader() bool {
	if r.status != http.StatusBadRequest {
		return false
	}

	message := strings.ToLower(r.errorMessage())
	return strings.Contains(message, strings.ToLower(headerRouted))
}
