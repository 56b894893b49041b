package batch

import (
	"bytes"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"cartwheel/internal/base/jsonsyntax"
	"cartwheel/internal/data/keyops"
)

// lineFields holds the decoded fields of a line before validation. Missing fields are nil, and most fields that are null
// count as missing.
type lineFields struct {
	op, key, contentType, context, requestID, link, coding, expires, session *string
	ifMatch, ifNoneMatch                                                     *string
	value, base64, json, update                                              []byte              // may share memory with the line
	meta, indexes                                                            map[string][]string // by the name in lower case

	mayHaveJSON bool // the request's path has the field "json"
}

var (
	errSyntax    = errors.New("the line is not a complete, valid JSON object")
	errWrongType = errors.New("the line is not a JSON object") // For a field, decodeField replaces this text.
)

// allowDuplicates leaves the detection of duplicate names to eachMember, which also ignores their case.
var allowDuplicates = jsontext.AllowDuplicateNames(true)

// lineDecoder decodes the lines of one batch, each in a single pass. The zero value is ready for use.
type lineDecoder struct {
	line []byte
	json jsontext.Decoder // reads line

	v1 bool // a put may have its value in the field "json", and a context must not be null
	// maxMetadata limits metadataBytes, unless it is 0. Further names and terms are skipped, so that they take no memory.
	maxMetadata   int64
	metadataBytes int64 // a lower bound of the size of the line's metadata
}

// hasTooMuchMetadata reports whether the decoder has skipped metadata of the current line.
func (d *lineDecoder) hasTooMuchMetadata() bool {
	return d.maxMetadata > 0 && d.metadataBytes > d.maxMetadata
}

// decodeFields decodes a line, which must be exactly one JSON object in valid UTF-8.
func (d *lineDecoder) decodeFields(line []byte) (f lineFields, err error) {
	d.line, d.metadataBytes = line, 0
	f.mayHaveJSON = d.v1
	d.json.Reset(bytes.NewBuffer(line), allowDuplicates)
	err = d.eachMember(func(name string) error { return d.decodeField(&f, name) })
	if err == nil {
		if _, err := d.json.ReadToken(); err == io.EOF {
			return f, nil
		}
		err = errors.New("unexpected data after the JSON object; each line must contain exactly one object (with curl, use --data-binary)")
	}
	switch {
	case !utf8.Valid(line):
		return lineFields{}, errors.New(`the line is not valid UTF-8; send binary values in the field "base64"`)
	case err == errSyntax && jsonsyntax.IsDeeperThan(line, jsonsyntax.MaxDepth):
		return lineFields{}, errors.New(`the line is nested more than 10,000 levels deep, which is the limit; send such JSON as a string in the field "value"`)
	case err == errSyntax && jsonsyntax.IsValid(line): // In valid UTF-8, the two packages disagree only about unpaired surrogates.
		return lineFields{}, errors.New(`the line contains an unpaired surrogate in a \u escape; send binary values in the field "base64"`)
	}
	return f, err
}

// eachMember reads a JSON object and calls member for each name, which must read the value. Names that are equal except
// for case are an error.
func (d *lineDecoder) eachMember(member func(name string) error) error {
	if token, err := d.json.ReadToken(); err != nil || token.Kind() != '{' {
		return errWrongType
	}
	seen := map[string]bool{}
	for {
		token, err := d.json.ReadToken()
		if err != nil {
			return errSyntax
		}
		if token.Kind() == '}' {
			return nil
		}
		name := token.String()
		folded := strings.ToLower(name)
		if seen[folded] {
			return fmt.Errorf("the field %.80q occurs twice", name)
		}
		if !d.hasTooMuchMetadata() {
			seen[folded] = true
		}
		if err := member(name); err != nil {
			return err
		}
	}
}

// decodeField decodes the value of the named field into f, and rejects unknown names.
func (d *lineDecoder) decodeField(f *lineFields, name string) (err error) {
	const condition = `a version as a string, or "*"`
	expected := "a string"
	switch name {
	case "op":
		f.op, err = d.optionalString()
	case "key":
		f.key, err = d.optionalString()
	case "value":
		f.value, err = d.optionalBytes()
	case "base64":
		f.base64, err = d.optionalBytes()
	case "content_type":
		f.contentType, err = d.optionalString()
	case "context":
		if f.context, err = d.optionalString(); d.v1 && f.context == nil && err == nil {
			err = errWrongType
		}
	case "request_id":
		f.requestID, err = d.optionalString()
	case "session":
		f.session, err = d.optionalString()
	case "link":
		f.link, err = d.optionalString()
	case "content_encoding":
		f.coding, err = d.optionalString()
	case "expires":
		if f.expires, err = d.optionalString(); d.v1 && f.expires == nil {
			f.expires = new("")
		}
	// A client produces null from a missing version, and null must not silently make the write unconditional.
	case "if_match":
		expected = condition
		f.ifMatch, err = d.requiredString()
	case "if_none_match":
		expected = condition
		f.ifNoneMatch, err = d.requiredString()
	case "update":
		f.update, err = d.rawValue()
	case "meta":
		expected = "an object of strings"
		f.meta, err = d.optionalHeaders(d.metaValue)
	case "indexes":
		expected = "an object whose values are strings, integers or lists of them"
		f.indexes, err = d.optionalHeaders(d.indexValues)
	default:
		if name != "json" || !d.v1 {
			return fmt.Errorf("unknown field %.80q", name)
		}
		f.json, err = d.rawValue()
	}
	if err == errWrongType && name == "value" && d.v1 {
		expected += `; send any other JSON value in the field "json"`
	}
	if err == errWrongType {
		return fmt.Errorf("%s must be %s", name, expected)
	}
	return err
}

// rawValue reads any value, and returns its part of the line.
func (d *lineDecoder) rawValue() (jsontext.Value, error) {
	value, err := d.json.ReadValue()
	if err != nil {
		return nil, errSyntax
	}
	end := int(d.json.InputOffset())
	return d.line[end-len(value) : end], nil // Unlike value, this stays valid after the next read.
}

// optionalBytes reads a string, or returns nil for null. The result may share memory with the line.
func (d *lineDecoder) optionalBytes() ([]byte, error) {
	value, err := d.rawValue()
	switch {
	case err != nil || value.Kind() == 'n':
		return nil, err
	case value.Kind() != '"':
		return nil, errWrongType
	case bytes.IndexByte(value, '\\') < 0:
		return value[1 : len(value)-1], nil
	}
	return jsontext.AppendUnquote(nil, value)
}

func (d *lineDecoder) optionalString() (*string, error) {
	text, err := d.optionalBytes()
	if text == nil {
		return nil, err
	}
	return new(string(text)), err
}

func (d *lineDecoder) requiredString() (*string, error) {
	text, err := d.optionalString()
	if err == nil && text == nil {
		return nil, errWrongType
	}
	return text, err
}

// optionalHeaders reads an object whose names become header names, or returns nil for null.
func (d *lineDecoder) optionalHeaders(readValues func() ([]string, error)) (map[string][]string, error) {
	if d.json.PeekKind() != '{' {
		value, err := d.rawValue()
		if err == nil && value.Kind() != 'n' {
			err = errWrongType
		}
		return nil, err
	}
	headers := map[string][]string{}
	return headers, d.eachMember(func(name string) error {
		d.metadataBytes += int64(len(name))
		values, err := readValues()
		if !d.hasTooMuchMetadata() {
			headers[strings.ToLower(name)] = values
		}
		return err
	})
}

func (d *lineDecoder) metaValue() ([]string, error) {
	text, err := d.requiredString()
	if err != nil {
		return nil, err
	}
	return []string{*text}, nil
}

// indexValues reads a string, a number, or a list of these. Numbers stay text, because float64 would round large integers.
func (d *lineDecoder) indexValues() (values []string, err error) {
	for inList := false; ; {
		switch token, err := d.json.ReadToken(); {
		case err != nil:
			return nil, errSyntax
		case token.Kind() == '"' || token.Kind() == '0':
			if d.metadataBytes += int64(len(keyops.MetaIndex)); !d.hasTooMuchMetadata() {
				values = append(values, token.String())
			}
		case token.Kind() == '[' && !inList:
			inList = true
		case token.Kind() == ']':
			inList = false
		default:
			return nil, errWrongType
		}
		if !inList {
			return values, nil
		}
	}
}
