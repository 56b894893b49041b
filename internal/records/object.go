package records

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"cartwheel/client"
)

// Errors of whole records.
var (
	errNoObject  = errors.New("each line must be one JSON object")
	errNoKey     = errors.New(`"key" is missing or empty`)
	errNoValue   = errors.New(`the record has neither "value" nor "value_base64"`)
	errTwoValues = errors.New(`both "value" and "value_base64" are given`)
	errKeyPair   = errors.New("the key contains an unpaired UTF-16 surrogate; put binary keys in key_base64")
	errPair      = errors.New("the value contains an unpaired UTF-16 surrogate; put binary values in value_base64")
)

// draft is a value while its parts are read.
type draft struct {
	value client.Value
	guess string // content type by the form of the body; empty: there is none yet
}

// setBody sets the body. A second one is an error.
func (d *draft) setBody(body []byte, guess string) error {
	if d.guess != "" {
		return errTwoValues
	}
	d.value.Body, d.guess = body, guess
	return nil
}

func (d *draft) finish() (client.Value, error) {
	if d.guess == "" {
		return client.Value{}, errNoValue
	}
	if d.value.ContentType == "" {
		d.value.ContentType = d.guess
	}
	return d.value, nil
}

// object reads one record from the text of a JSON object. A string is stored as its text, any
// other JSON value as JSON, numbers digit by digit, value_base64 as the bytes it stands for.
func (o *Options) object(text []byte) (rec Record, err error) {
	text = bytes.TrimSpace(text)
	if len(text) == 0 || text[0] != '{' { // an array, or a piece of what stands on several lines
		return rec, errNoObject
	}
	if !json.Valid(text) {
		return rec, malformed(text)
	}
	var (
		d     draft
		whole = object{} // of --columns
		seen  names
	)
	err = eachMember(text, func(name string, raw []byte) error {
		if !seen.add(name) {
			return fmt.Errorf("the field %q occurs twice; remove one of them", name)
		}
		if is(name, o.Key, "key") {
			rec.Key, err = keyText(raw)
			return err
		}
		if o.Columns {
			return whole.add(name, raw)
		}
		return o.member(&rec, &d, name, raw)
	})
	switch {
	case err != nil:
		return rec, err
	case rec.Key == "" && o.Key != "":
		return rec, fmt.Errorf("the field %q given by --key is missing or empty", o.Key)
	case rec.Key == "":
		return rec, errNoKey
	case o.Columns:
		rec.Values = []client.Value{whole.value()}
	case rec.Values == nil:
		v, err := d.finish()
		if err == errNoValue && o.Value != "" {
			err = fmt.Errorf("the field %q given by --value is missing", o.Value)
		}
		if err != nil {
			return rec, err
		}
		rec.Values = []client.Value{v}
	case d.guess != "":
		return rec, errors.New(`both a value and "siblings" are given`)
	}
	return rec, nil
}

// is reports whether a name is the one that a flag gave, or without one the usual name, in any case.
func is(name, given, usual string) bool {
	if given != "" {
		return name == given || strings.EqualFold(name, given)
	}
	return name == usual || strings.EqualFold(name, usual)
}

// member takes a member of a record other than its key.
func (o *Options) member(rec *Record, d *draft, name string, raw []byte) error {
	switch strings.ToLower(name) {
	case "context":
		return decode(name, raw, &rec.Context)
	case "key_base64":
		var key []byte
		if err := decodeBytes(name, raw, &key); err != nil {
			return err
		}
		rec.Key = string(key)
		return nil
	case "siblings":
		var siblings []json.RawMessage
		if err := decode(name, raw, &siblings); err != nil || siblings == nil {
			return err
		}
		rec.Values = make([]client.Value, 0, len(siblings))
		for i, s := range siblings {
			v, err := o.sibling(s)
			if err != nil {
				return fmt.Errorf("sibling %d: %w", i+1, err)
			}
			rec.Values = append(rec.Values, v)
		}
		if len(siblings) == 0 {
			return errors.New(`"siblings" is empty`)
		}
		return nil
	}
	return o.part(d, name, raw)
}

func (o *Options) sibling(text []byte) (client.Value, error) {
	var d draft
	if text[0] != '{' {
		return client.Value{}, errors.New("expected a JSON object")
	}
	if err := eachMember(text, func(name string, raw []byte) error { return o.part(&d, name, raw) }); err != nil {
		return client.Value{}, err
	}
	return d.finish()
}

// part takes a member that describes a value.
func (o *Options) part(d *draft, name string, raw []byte) error {
	if is(name, o.Value, "value") {
		if raw[0] != '"' {
			return d.setBody(compact(nil, raw), JSONType)
		}
		text, ok := unquote(raw)
		if !ok {
			return errPair
		}
		return d.setBody(text, TextType)
	}
	v := &d.value
	switch strings.ToLower(name) {
	case "value_base64":
		var body []byte
		if err := decodeBytes(name, raw, &body); err != nil || body == nil {
			return err
		}
		return d.setBody(body, BinaryType)
	case "content_type":
		return decode(name, raw, &v.ContentType)
	case "content_encoding":
		return decode(name, raw, &v.ContentEncoding)
	case "meta":
		return decode(name, raw, &v.Meta)
	case "headers":
		return decode(name, raw, &v.Extra)
	}
	if o.Value != "" { // the caller chose, and leaves the others out
		return nil
	}
	// Not beside --value: there "expires" is a field of somebody's own data, and must not end the value.
	if strings.EqualFold(name, "expires") {
		if err := json.Unmarshal(raw, &v.ExpireAt); err != nil {
			return fmt.Errorf(`%q must be a time like "2030-01-31T12:00:00Z"`, name)
		}
		return nil
	}
	return fmt.Errorf("unknown field %q; "+
		"use --value %s to store it as the value, or --columns to store all fields as one JSON object", name, word(name))
}

// keyText returns the key: a string, or a whole number as its digits, as a table would have them.
func keyText(raw []byte) (string, error) {
	if raw[0] != '"' {
		if string(raw) == "null" {
			return "", nil
		}
		if len(bytes.Trim(raw, "-0123456789")) == 0 {
			return string(raw), nil
		}
		return "", fmt.Errorf(`"key" cannot be a JSON %s; write it as a string`, kind(raw))
	}
	text, ok := unquote(raw)
	if !ok {
		return "", errKeyPair
	}
	return string(text), nil
}

// unquote returns the text of a valid JSON string. It is not ok if that has half a surrogate pair,
// in the place of which the JSON decoder puts a replacement character: it would alter the text in silence.
func unquote(raw []byte) (text []byte, ok bool) {
	inner := raw[1 : len(raw)-1]
	if bytes.IndexByte(inner, '\\') < 0 {
		return bytes.Clone(inner), true
	}
	var s string
	if err := json.Unmarshal(raw, &s); err != nil {
		return nil, false // cannot be: it is valid
	}
	const replacement = "\uFFFD"
	if n := strings.Count(s, replacement); n > 0 {
		written := bytes.Count(raw, []byte(replacement)) + bytes.Count(bytes.ToLower(raw), []byte(`\ufffd`))
		return []byte(s), n <= written
	}
	return []byte(s), true
}

// decode reads a member of a fixed type.
func decode(name string, raw []byte, to any) error {
	err := json.Unmarshal(raw, to)
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if wrong.Field != "" {
			name += "." + wrong.Field
		}
		return fmt.Errorf("%q cannot be a JSON %s", name, wrong.Value)
	}
	return err
}

func decodeBytes(name string, raw []byte, to *[]byte) error {
	var text *string
	if err := decode(name, raw, &text); err != nil || text == nil {
		return err
	}
	b, err := fromBase64(name, *text)
	*to = b
	return err
}

// fromBase64 returns bytes that are not nil, also if there are none.
func fromBase64(name, text string) ([]byte, error) {
	b, err := base64.StdEncoding.AppendDecode([]byte{}, []byte(text))
	if err != nil {
		return nil, fmt.Errorf("%q is not valid base64 (standard alphabet, with padding)", name)
	}
	return b, nil
}

// names are those of one object, most of which have few.
type names []string

// add reports whether the name is new. Names that differ in case only are one, as they are for
// who reads them.
func (n *names) add(name string) bool {
	if slices.ContainsFunc(*n, func(m string) bool { return strings.EqualFold(m, name) }) {
		return false
	}
	*n = append(*n, name)
	return true
}

// object is a JSON object that is made of the columns of a row.
type object struct{ text []byte }

// add appends a member. Strings are written anew, so that they are equal however they were escaped.
func (o *object) add(name string, raw []byte) error {
	if raw[0] != '"' {
		o.name(name)
		o.text = compact(o.text, raw)
		return nil
	}
	text, ok := unquote(raw)
	if !ok {
		return errPair
	}
	o.addText(name, text)
	return nil
}

func (o *object) addText(name string, text []byte) {
	o.name(name)
	o.text = appendString(o.text, string(text))
}

func (o *object) name(name string) {
	before := byte(',')
	if len(o.text) == 0 {
		before = '{'
	}
	o.text = append(appendString(append(o.text, before), name), ':')
}

func (o *object) value() client.Value {
	if len(o.text) == 0 {
		o.text = []byte{'{'}
	}
	return client.Value{ContentType: JSONType, Body: append(o.text, '}')}
}

// compact appends a valid JSON value without the blanks between its parts, which say how the file is
// laid out and nothing of the data.
func compact(to, raw []byte) []byte {
	if !bytes.ContainsAny(raw, blanks) {
		return append(to, raw...)
	}
	b := bytes.NewBuffer(to)
	_ = json.Compact(b, raw) // it is valid
	return b.Bytes()
}

// appendString appends a JSON string with nothing escaped beyond what JSON needs.
func appendString(to []byte, s string) []byte {
	if !strings.ContainsFunc(s, func(r rune) bool {
		return r < ' ' || r == '"' || r == '\\' || r == '\u2028' || r == '\u2029' || r == utf8.RuneError
	}) {
		return append(append(append(to, '"'), s...), '"')
	}
	b := bytes.NewBuffer(to)
	enc := json.NewEncoder(b)
	enc.SetEscapeHTML(false)
	_ = enc.Encode(s) // a string always has a form, and a buffer takes it
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}
