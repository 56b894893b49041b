package buckets

import (
	"bytes"
	"encoding/json"
	"mime"
	"mime/multipart"
	"net/url"
	"regexp"

	"github.com/go-json-experiment/json/jsontext"
)

// narrowingParam finds the parameters that narrow a drop, in a form, in JSON or in a multipart body.
var narrowingParam = regexp.MustCompile(`(?i)prefix|\bbefore["'=:]`)

// bodyNarrowsDrop reports whether the body of a drop seems to select other keys than its query. A
// body that only repeats the query's parameters does not.
func bodyNarrowsDrop(body []byte, contentType string, query url.Values) bool {
	if !narrowingParam.Match(body) {
		return false
	}

	repeatsQuery := false
	for name, values := range parseBodyFields(body, contentType) {
		for _, value := range values {
			if !narrowingParam.MatchString(name + "=" + value) {
				continue
			}
			if !query.Has(name) || query.Get(name) != value {
				return true
			}
			repeatsQuery = true
		}
	}
	return !repeatsQuery
}

// parseBodyFields returns the fields of a JSON object or a form, or nil if the body is malformed.
func parseBodyFields(body []byte, contentType string) url.Values {
	if jsontext.Value(body).IsValid() { // Unlike json.Valid, this rejects a repeated name.
		return parseJSONFields(body)
	}

	if _, params, err := mime.ParseMediaType(contentType); err == nil && params["boundary"] != "" {
		// The whole body fits into this limit, so ReadForm creates no temporary file.
		form, err := multipart.NewReader(bytes.NewReader(body), params["boundary"]).ReadForm(maxDropBodyBytes)
		if err != nil || len(form.File) > 0 {
			return nil
		}
		return form.Value
	}

	fields, err := url.ParseQuery(string(body))
	if err != nil {
		return nil
	}
	return fields
}

// parseJSONFields returns the members of a JSON object. A value that is not a string stays JSON.
func parseJSONFields(body []byte) url.Values {
	var members map[string]json.RawMessage
	if json.Unmarshal(body, &members) != nil {
		return nil
	}

	fields := url.Values{}
	for name, raw := range members {
		var text string
		if json.Unmarshal(raw, &text) != nil {
			text = string(raw)
		}
		fields.Set(name, text)
	}
	return fields
}
