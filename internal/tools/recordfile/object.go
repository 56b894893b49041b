package recordfile

import (
	"bytes"
	"cmp"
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
	errNoKey     = errors.New("is missing or empty") // follows the name of the field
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
		d       draft
		whole   = object{} // of --columns
		seen    names
		count   fieldCount
		keyName string // as the record spells it
		flaw    error  // of the first field that has one, other than the key
	)
	err = eachMember(text, func(name string, raw []byte) (err error) {
		if err := count.add(1); err != nil {
			return err
		}
		switch isNew := seen.add(name); {
		case !isNew:
			flaw = cmp.Or(flaw, fmt.Errorf("the field %q occurs twice; remove one of them", clip(name)))
		case is(name, o.Key, "key"):
			keyName = name
			rec.Key, err = keyText(name, raw)
		case !o.Columns && strings.EqualFold(name, "key_base64"):
			var key []byte
			err = decodeBytes(name, raw, &key)
			keyName, rec.Key = name, string(key)
		case flaw != nil: // Only the key is still of interest.
		case o.Columns:
			flaw = whole.add(name, raw)
		default:
			flaw = o.member(&rec, &d, &count, name, raw)
		}
		return err
	})
	switch {
	case err != nil:
		return rec, err
	case rec.Key == "": // This comes before the flaw, because an unknown field may be the one with the key.
		return rec, o.noKey(keyName, text)
	case flaw != nil:
		return rec, flaw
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

// noKey returns the error of a record without a key. The name is that of its empty key field, if it has such a field.
func (o *Options) noKey(name string, text []byte) error {
	switch {
	case o.Key != "":
		return fmt.Errorf("the field %q given by --key %w", o.Key, errNoKey)
	case name != "":
		return fmt.Errorf("%q %w", name, errNoKey)
	}
	var others []string
	_ = eachMember(text, func(name string, _ []byte) error { // the function returns no error
		if o.column(name) == ignored || o.Columns {
			others = append(others, name)
		}
		return nil
	})
	if len(others) == 0 {
		return fmt.Errorf(`"key" %w`, errNoKey)
	}
	return fmt.Errorf(`"key" %w; use --key to choose the key field from %s`, errNoKey, list(others))
}

// is reports whether a name is the one that a flag gave, or without one the usual name, in any case.
func is(name, given, usual string) bool {
	if given != "" {
		return name == given || strings.EqualFold(name, given)
	}
	return name == usual || strings.EqualFold(name, usual)
}

// member takes a member of a record other than its key.
func (o *Options) member(rec *Record, d *draft, count *fieldCount, name string, raw []byte) error {
	switch {
	case o.Value != "" && strings.EqualFold(name, o.Value): // --value can name any field
	case strings.EqualFold(name, "context"):
		return decode(name, raw, &rec.Context)
	case strings.EqualFold(name, "siblings"):
		return o.siblings(rec, count, name, raw)
	}
	return o.part(d, count, name, raw)
}

func (o *Options) siblings(rec *Record, count *fieldCount, name string, raw []byte) error {
	if raw[0] != '[' {
		return decode(name, raw, new([]struct{})) // accepts only null
	}
	err := eachElement(raw, func(text []byte) error {
		if len(rec.Values) == maxSiblings {
			return errTooManySiblings
		}
		v, err := o.sibling(count, text)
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

func (o *Options) sibling(count *fieldCount, text []byte) (client.Value, error) {
	var d draft
	if text[0] != '{' {
		return client.Value{}, errors.New("expected a JSON object")
	}
	err := eachMember(text, func(name string, raw []byte) error {
		if err := count.add(1); err != nil {
			return err
		}
		return o.part(&d, count, name, raw)
	})
	if err != nil {
		return client.Value{}, err
	}
	return d.finish()
}

// part takes a member that describes a value.
func (o *Options) part(d *draft, count *fieldCount, name string, raw []byte) error {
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
		return decodeMap(count, name, raw, &v.Meta)
	case "headers":
		return decodeMap(count, name, raw, &v.Extra)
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
		"use --value %s to store it as the value, or --columns to store all fields as one JSON object", clip(name), word(name))
}

// keyText returns the key: a string, or a whole number as its digits, as a table would have them.
func keyText(name string, raw []byte) (string, error) {
	if raw[0] != '"' {
		if string(raw) == "null" {
			return "", nil
		}
		if len(bytes.Trim(raw, "-0123456789")) == 0 {
			return string(raw), nil
		}
		return "", fmt.Errorf("%q cannot be a JSON %s; write it as a string", name, kind(raw))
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
			name += "." + clip(wrong.Field)
		}
		return fmt.Errorf("%q cannot be a JSON %s", name, wrong.Value)
	}
	return err
}

// decodeMap is decode for metadata and headers, whose entries take many times more memory than their text.
func decodeMap(count *fieldCount, name string, raw []byte, to any) error {
	var s scanner
	s.scan(raw)
	if err := count.add(s.commas); err != nil {
		return err
	}
	return decode(name, raw, to)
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

// names is the set of the field names of one object. Most objects have so few fields that it needs no map.
type names struct {
	first [8]string
	n     int
	rest  map[string]bool
}

// add reports whether the name is new. Names that differ only in case are the same name.
func (s *names) add(name string) bool {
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
		return fmt.Errorf("the field %q contains an unpaired UTF-16 surrogate; correct its \\u escape", clip(name))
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
