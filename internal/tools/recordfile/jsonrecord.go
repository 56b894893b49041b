package recordfile

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cartwheel/client"
)

// These errors describe an invalid record.
var (
	errNoObject       = errors.New("each line must be one JSON object")
	errNoKey          = errors.New("is missing or empty") // is appended to the name of the field
	errNoValue        = errors.New(`the record has neither "value" nor "value_base64"`)
	errTwoValues      = errors.New(`both "value" and "value_base64" are given`)
	errKeySurrogate   = errors.New("the key contains an unpaired UTF-16 surrogate; put binary keys in key_base64")
	errValueSurrogate = errors.New("the value contains an unpaired UTF-16 surrogate; put binary values in value_base64")
)

// valueBuilder collects the parts of one value while its fields or cells are parsed.
type valueBuilder struct {
	value       client.Value
	defaultType string // content type implied by the body; empty until the body is set
}

// setBody sets the body and its default content type. It returns an error if the body is already
// set.
func (d *valueBuilder) setBody(body []byte, defaultType string) error {
	if d.defaultType != "" {
		return errTwoValues
	}
	d.value.Body, d.defaultType = body, defaultType
	return nil
}

// build returns the value, with the default content type if none was given. It returns an error if
// there is no body.
func (d *valueBuilder) build() (client.Value, error) {
	if d.defaultType == "" {
		return client.Value{}, errNoValue
	}
	d.value.ContentType = cmp.Or(d.value.ContentType, d.defaultType)
	return d.value, nil
}

// parseObject parses a record from the text of a JSON object. A string value is stored as its text,
// and value_base64 as the decoded bytes. Any other value is stored as compact JSON, in which
// numbers keep their exact digits. After an error, rec.Key holds the key if it could be parsed.
func (o *Options) parseObject(text []byte) (rec Record, err error) {
	text = bytes.TrimSpace(text)
	if len(text) == 0 || text[0] != '{' { // an array, or part of a multi-line object
		return rec, errNoObject
	}
	if err := checkSyntax(text); err != nil {
		return rec, err
	}
	if o.entries != nil {
		return o.entries.decode(text)
	}
	if o.From != "" {
		return o.parseDocument(text)
	}
	storesAll, fieldErr := o.storesAllFields(text) // fieldErr is the first error that is not about the key.
	var (
		d       valueBuilder
		columns = objectBuilder{} // the value for --columns
		typed   typedFields
		seen    nameSet
		count   fieldCount
		keyName string // the name of the key field, as the record spells it
	)
	err = eachField(text, func(name string, raw []byte) (err error) {
		if err := count.add(1); err != nil {
			return err
		}
		switch isNew := seen.add(name); {
		case !isNew:
			fieldErr = cmp.Or(fieldErr, fmt.Errorf("the field %q occurs twice; remove one of them", truncateName(name)))
		case matchesField(name, o.Key, "key"):
			keyName = name
			rec.Key, err = parseKey(name, raw)
		case !storesAll && strings.EqualFold(name, "key_base64"):
			var key []byte
			err = decodeBase64Field(name, raw, &key)
			keyName, rec.Key = name, string(key)
		case fieldErr != nil: // After an error, keep looking only for the key.
		case storesAll:
			fieldErr = columns.addJSON(name, raw)
		case o.Value == "" && strings.EqualFold(name, "datatype"):
			fieldErr = decodeField(name, raw, &typed.dataType)
		case o.Value == "" && strings.EqualFold(name, "sketch"):
			fieldErr = decodeBase64Field(name, raw, &typed.sketch)
		default:
			fieldErr = o.parseRecordField(&rec, &d, &count, name, raw)
		}
		return err
	})
	if err == nil && keyName == "" && o.Key != "" {
		rec.Key, err = findKey(text, o.Key, parseKey)
	}
	switch {
	case err != nil:
		return rec, err
	case rec.Key == "": // This comes before fieldErr, because an unknown field may be the one with the key.
		return rec, o.missingKeyError(keyName, text)
	case fieldErr != nil:
		return rec, fieldErr
	case storesAll:
		rec.Values = []client.Value{columns.build()}
	case typed.dataType != "" || typed.sketch != nil:
		rec.Typed, err = typed.build(&rec, &d)
		return rec, err
	case rec.Values == nil:
		v, err := d.build()
		if err == errNoValue && o.Value != "" {
			err = fmt.Errorf("the field %q given by --value is missing", o.Value)
		}
		if err != nil {
			return rec, err
		}
		rec.Values = []client.Value{v}
	case d.defaultType != "":
		return rec, errors.New(`both a value and "siblings" are given`)
	}
	return rec, nil
}

// missingKeyError returns the error for a record without a key. name is the name of the record's
// empty key field, or "" if it has no such field.
func (o *Options) missingKeyError(name string, text []byte) error {
	switch {
	case o.Key != "":
		return fmt.Errorf("the field %q given by --key %w", o.Key, errNoKey)
	case name != "":
		return fmt.Errorf("%q %w", name, errNoKey)
	}
	var others []string
	_ = eachField(text, func(name string, _ []byte) error { // the callback never fails
		if o.classifyColumn(name) == ignoredColumn || o.Columns {
			others = append(others, name)
		}
		return nil
	})
	if slices.Contains(others, "_id") && slices.Contains(others, "_source") && !o.Columns {
		return fmt.Errorf(`"key" %w; the record looks like an Elasticsearch document, so use --key _id --value _source`, errNoKey)
	}
	if len(others) == 0 {
		return fmt.Errorf(`"key" %w`, errNoKey)
	}
	return fmt.Errorf(`"key" %w; use --key to choose the key field from %s`, errNoKey, formatNames(others))
}

// matchesField reports whether name equals the field name that a flag configured, or defaultName if
// the flag is unset. The comparison ignores case.
func matchesField(name, configured, defaultName string) bool {
	if configured != "" {
		return name == configured || strings.EqualFold(name, configured)
	}
	return name == defaultName || strings.EqualFold(name, defaultName)
}

// parseRecordField parses one top-level field of a record other than its key, into rec or d.
func (o *Options) parseRecordField(rec *Record, d *valueBuilder, count *fieldCount, name string, raw []byte) error {
	switch {
	case o.Value != "" && strings.EqualFold(name, o.Value): // --value can name any field
	case strings.EqualFold(name, "context"):
		return decodeField(name, raw, &rec.Context)
	case strings.EqualFold(name, "siblings"):
		return o.parseSiblings(rec, count, name, raw)
	}
	return o.parseValueField(d, count, name, raw)
}

// parseSiblings parses the JSON array raw, from the field with the given name, into rec.Values. It
// ignores null, and rejects an empty array or more than maxSiblings elements.
func (o *Options) parseSiblings(rec *Record, count *fieldCount, name string, raw []byte) error {
	if raw[0] != '[' {
		return decodeField(name, raw, new([]struct{})) // accepts only null
	}
	err := eachElement(raw, func(text []byte) error {
		if len(rec.Values) == maxSiblings {
			return errTooManySiblings
		}
		v, err := o.parseSibling(count, text)
		if err != nil {
			return fmt.Errorf("sibling %d: %w", len(rec.Values)+1, err)
		}
		rec.Values = append(rec.Values, v)
		return nil
	})
	if err == nil && len(rec.Values) == 0 {
		return errors.New(`"siblings" is empty`)
	}
	return err
}

func (o *Options) parseSibling(count *fieldCount, text []byte) (client.Value, error) {
	var d valueBuilder
	if text[0] != '{' {
		return client.Value{}, errors.New("expected a JSON object")
	}
	err := eachField(text, func(name string, raw []byte) error {
		if err := count.add(1); err != nil {
			return err
		}
		return o.parseValueField(&d, count, name, raw)
	})
	if err != nil {
		return client.Value{}, err
	}
	return d.build()
}

// parseValueField parses one field that describes a value, such as its body, content type or
// metadata, into d. An unknown field is an error, unless Options.Value is set.
func (o *Options) parseValueField(d *valueBuilder, count *fieldCount, name string, raw []byte) error {
	if matchesField(name, o.Value, "value") {
		if raw[0] != '"' {
			return d.setBody(appendCompact(nil, raw), JSONType)
		}
		text, ok := unquote(raw)
		if !ok {
			return errValueSurrogate
		}
		return d.setBody(text, TextType)
	}
	v := &d.value
	switch strings.ToLower(name) {
	case "value_base64":
		var body []byte
		if err := decodeBase64Field(name, raw, &body); err != nil || body == nil {
			return err
		}
		return d.setBody(body, BinaryType)
	case "content_type":
		return decodeField(name, raw, &v.ContentType)
	case "content_encoding":
		return decodeField(name, raw, &v.ContentEncoding)
	case "meta":
		return decodeMapField(count, name, raw, &v.Meta)
	case "headers":
		return decodeMapField(count, name, raw, &v.Extra)
	}
	if o.Value != "" { // --value selects one field, so ignore the unknown ones
		return nil
	}
	// With --value, "expires" is ignored above, because it is then part of the user's own data and
	// must not make the value expire.
	if strings.EqualFold(name, "expires") {
		if err := json.Unmarshal(raw, &v.ExpireAt); err != nil {
			return fmt.Errorf(`%q must be a time like "2030-01-31T12:00:00Z"`, name)
		}
		return nil
	}
	return fmt.Errorf("unknown field %q; "+
		"use --columns to store all fields as one JSON object, or --value FIELD to store one field and ignore the others", truncateName(name))
}

// parseKey returns the key for a JSON string or integer. An integer becomes its digits, as it would
// in a table. For null it returns "".
func parseKey(name string, raw []byte) (string, error) {
	if raw[0] != '"' {
		if string(raw) == "null" {
			return "", nil
		}
		if len(bytes.Trim(raw, "-0123456789")) == 0 {
			return string(raw), nil
		}
		if isObject(raw) {
			return "", fmt.Errorf("%q cannot be a JSON object; select a field inside it with a JSON Pointer, as in --key /OUTER/INNER", name)
		}
		return "", fmt.Errorf("%q cannot be a JSON %s; write it as a string", name, jsonTypeName(raw))
	}
	text, ok := unquote(raw)
	if !ok {
		return "", errKeySurrogate
	}
	return string(text), nil
}

// unquote returns the text of a valid JSON string. It returns false if the string has an unpaired
// UTF-16 surrogate, which encoding/json would silently replace with U+FFFD.
func unquote(raw []byte) (text []byte, ok bool) {
	inner := raw[1 : len(raw)-1]
	if bytes.IndexByte(inner, '\\') < 0 {
		return bytes.Clone(inner), true
	}
	text, err := jsontext.AppendUnquote(nil, raw)
	return text, err == nil
}

// decodeField unmarshals a field into to, and names the field in the error if the JSON has the
// wrong type.
func decodeField(name string, raw []byte, to any) error {
	err := json.Unmarshal(raw, to)
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if typeErr.Field != "" {
			name += "." + truncateName(typeErr.Field)
		}
		return fmt.Errorf("%q cannot be a JSON %s", name, typeErr.Value)
	}
	return err
}

// decodeMapField is decodeField for metadata and headers. It first adds the entries to count, and
// fails above maxFields, because they take many times more memory than their text.
func decodeMapField(count *fieldCount, name string, raw []byte, to any) error {
	var s scanner
	s.scan(raw)
	if err := count.add(s.commas); err != nil {
		return err
	}
	if !jsontext.Value(raw).IsValid() { // Package json would alter such text without an error.
		return fmt.Errorf("%q has a repeated name, or text that is not valid Unicode", name)
	}
	return decodeField(name, raw, to)
}

// decodeBase64Field decodes a JSON string in base64 into *to. For null it leaves *to unchanged.
func decodeBase64Field(name string, raw []byte, to *[]byte) error {
	if raw[0] != '"' {
		return decodeField(name, raw, new(string)) // accepts only null
	}
	text, _ := unquote(raw) // An unpaired surrogate becomes U+FFFD, which is not valid base64.
	b, err := decodeBase64(name, text)
	*to = b
	return err
}

// decodeBase64 decodes the text of the named field. The result is non-nil even if it is empty.
func decodeBase64(name string, text []byte) ([]byte, error) {
	b, err := base64.StdEncoding.AppendDecode([]byte{}, text)
	if err != nil {
		return nil, fmt.Errorf("%q is not valid base64 (standard alphabet, with padding)", name)
	}
	return b, nil
}

// nameSet is the set of the field names of one object. Most objects have so few fields that it
// needs no map.
type nameSet struct {
	first [8]string
	n     int
	rest  map[string]bool
}

// add inserts a name, and reports whether it was new. Names that differ only in case are the same
// name.
func (s *nameSet) add(name string) bool {
	name = foldCase(name)
	switch {
	case slices.Contains(s.first[:s.n], name) || s.rest[name]:
		return false
	case s.n < len(s.first):
		s.first[s.n] = name
		s.n++
	case s.rest == nil:
		s.rest = map[string]bool{name: true}
	default:
		s.rest[name] = true
	}
	return true
}

// objectBuilder builds a JSON object, such as the value that --columns stores or a line of an export.
type objectBuilder struct{ text []byte }

// addJSON appends a field with a JSON value. It re-encodes a string, so that the result does not
// depend on how the input escaped it.
func (o *objectBuilder) addJSON(name string, raw []byte) error {
	if raw[0] != '"' {
		o.appendName(name)
		o.text = appendCompact(o.text, raw)
		return nil
	}
	text, ok := unquote(raw)
	if !ok {
		return fmt.Errorf("the field %q contains an unpaired UTF-16 surrogate; correct its \\u escape", truncateName(name))
	}
	o.addText(name, text)
	return nil
}

// addText appends a field whose value is text, encoded as a JSON string.
func (o *objectBuilder) addText(name string, text []byte) {
	o.appendName(name)
	o.text = appendJSONString(o.text, text)
}

// addString is like addText for a string.
func (o *objectBuilder) addString(name, text string) {
	o.appendName(name)
	o.text = appendJSONString(o.text, text)
}

// addBase64 appends a field whose value is data, encoded as a string in base64.
func (o *objectBuilder) addBase64(name string, data []byte) {
	o.addText(name, base64.StdEncoding.AppendEncode(nil, data))
}

// addRaw appends a field whose value is already compact JSON.
func (o *objectBuilder) addRaw(name string, raw []byte) {
	o.appendName(name)
	o.text = append(o.text, raw...)
}

// appendName starts a field: it appends the opening brace or a comma, the quoted name, and a colon.
func (o *objectBuilder) appendName(name string) {
	before := byte(',')
	if len(o.text) == 0 {
		before = '{'
	}
	o.text = append(appendJSONString(append(o.text, before), name), ':')
}

// build closes the JSON object, and returns it as a value with the JSON content type.
func (o *objectBuilder) build() client.Value {
	if len(o.text) == 0 {
		o.text = []byte{'{'}
	}
	return client.Value{ContentType: JSONType, Body: append(o.text, '}')}
}

// appendCompact appends a valid JSON value without its insignificant whitespace, so that the stored
// value does not depend on the layout of the file.
func appendCompact(to, raw []byte) []byte {
	to, _ = jsontext.AppendFormat(to, raw, lenientJSON...) // raw is valid JSON
	return to
}

// appendJSONString appends s as a JSON string. It escapes the same characters as encoding/json does without HTML
// escaping. That choice must not change, or loading a file again would result in different values.
func appendJSONString[Text string | []byte](to []byte, s Text) []byte {
	start := len(to)
	to, _ = jsontext.AppendQuote(to, s)               // The error only reports that invalid UTF-8 has become U+FFFD.
	if bytes.IndexByte(to[start:], "\u2028"[0]) < 0 { // Both separators start with this byte.
		return to
	}

	for _, separator := range [...]struct{ raw, escaped string }{{"\u2028", `\u2028`}, {"\u2029", `\u2029`}} {
		if quoted := to[start:]; bytes.Contains(quoted, []byte(separator.raw)) {
			to = append(to[:start], bytes.ReplaceAll(quoted, []byte(separator.raw), []byte(separator.escaped))...)
		}
	}
	return to
}
