package crdt

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"unicode/utf8"

	"cartwheel/internal/base/jsonsyntax"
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
	if mistake := jsonsyntax.FindMistake(body); mistake != nil {
		return nil, newError(ErrInvalid, "Couldn't decode JSON: %s", mistake.Message)
	}
	if text := bytes.TrimSpace(body); text[0] == '-' || text[0] >= '0' && text[0] <= '9' {
		return json.Number(text), nil // Most increments need no decoder.
	}
	tree, err := readJSONValue(jsontext.NewDecoder(bytes.NewBuffer(body), jsontext.AllowDuplicateNames(true)))
	if err != nil { // The checks above have ruled out all other errors.
		return nil, newError(ErrInvalid, `Malformed JSON submitted, invalid UTF-8: a \u escape is half of a surrogate pair`)
	}
	return tree, nil
}

func readJSONValue(d *jsontext.Decoder) (any, error) {
	token, err := d.ReadToken()
	kind := token.Kind()
	switch {
	case err != nil, kind == 'n':
		return nil, err
	case kind == 't', kind == 'f':
		return token.Bool(), nil
	case kind == '0':
		return json.Number(token.String()), nil
	case kind == '"':
		return token.String(), nil
	}
	var items []any // In an object, names and values alternate.
	for d.PeekKind() != ']' && d.PeekKind() != '}' {
		item, err := readJSONValue(d)
		if err != nil {
			return nil, err
		}
		items = append(items, item)
	}
	if _, err := d.ReadToken(); err != nil || kind == '[' {
		return items, err
	}
	object := make(jsonObject, len(items)/2)
	for i := range object {
		object[i] = jsonMember{items[2*i].(string), items[2*i+1]}
	}
	return object, nil
}
