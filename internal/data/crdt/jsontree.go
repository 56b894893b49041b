package crdt

import (
	"bytes"
	"encoding/json"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// jsonObject is a JSON object with its members in their original order. The members of an operation run in that order,
// and a name may be repeated, so a Go map cannot represent it.
type jsonObject []jsonMember

type jsonMember struct {
	name  string
	value any // nil, bool, json.Number, string, []any or jsonObject
}

// decodeJSON decodes a document that may start with a byte order mark. Unlike encoding/json, it rejects invalid UTF-8 and
// unpaired surrogates, because replacing them would make different elements equal.
func decodeJSON(body []byte) (any, error) {
	body = bytes.TrimPrefix(body, []byte("\ufeff"))
	if !utf8.Valid(body) {
		return nil, newError(ErrInvalid, "Malformed JSON submitted, invalid UTF-8")
	}
	// This check also limits the depth of the recursion below.
	if !json.Valid(body) {
		return nil, newError(ErrInvalid, "Couldn't decode JSON: %v", json.Unmarshal(body, new(json.RawMessage)))
	}
	if hasUnpairedSurrogate(body) {
		return nil, newError(ErrInvalid, `Malformed JSON submitted, invalid UTF-8: a \u escape is half of a surrogate pair`)
	}
	if text := bytes.TrimSpace(body); text[0] == '-' || text[0] >= '0' && text[0] <= '9' {
		return json.Number(text), nil // Most increments need no decoder.
	}
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	tree, err := readJSONValue(d)
	if err != nil {
		return nil, newError(ErrInvalid, "Couldn't decode JSON: %v", err)
	}
	return tree, nil
}

func readJSONValue(d *json.Decoder) (any, error) {
	token, err := d.Token()
	opening, nested := token.(json.Delim)
	if err != nil || !nested {
		return token, err
	}
	var items []any // In an object, names and values alternate.
	for d.More() {
		item, err := readJSONValue(d)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	if _, err := d.Token(); err != nil || opening == '[' {
		return items, err
	}
	object := make(jsonObject, len(items)/2)
	for i := range object {
		object[i] = jsonMember{items[2*i].(string), items[2*i+1]}
	}
	return object, nil
}

// hasUnpairedSurrogate reports whether a valid JSON document has a \u escape for half of a surrogate pair.
func hasUnpairedSurrogate(body []byte) bool {
	for i := bytes.IndexByte(body, '\\'); i >= 0; i = bytes.IndexByte(body, '\\') {
		body = body[i:]
		switch first := escapedRune(body); {
		case !utf16.IsSurrogate(first):
			body = body[2:]
		case utf16.DecodeRune(first, escapedRune(body[6:])) == utf8.RuneError:
			return true
		default:
			body = body[12:]
		}
	}
	return false
}

// escapedRune returns the value of the \u escape at the start of text, or 0 if there is none.
func escapedRune(text []byte) rune {
	if !bytes.HasPrefix(text, []byte(`\u`)) {
		return 0
	}
	r, _ := strconv.ParseUint(string(text[2:6]), 16, 16) // json.Valid has checked the digits.
	return rune(r)
}
