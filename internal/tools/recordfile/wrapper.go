package recordfile

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// maxWrapperDepth is how many objects may surround an array of records, as in {"hits":{"hits":[...]}}.
const maxWrapperDepth = 4

// outline describes the first JSON object of the input, as far as that object fits into the read buffer.
type outline struct {
	spansLines bool   // the object is valid JSON that continues after its first line
	hasKey     bool   // the object has the field with the key
	format     string // the name of a well-known format, if the object has its fields
	array      string // the jq path of the longest array of objects in the object; empty if there is none
	arrayBytes int64
	fields     map[string]json.Token // the first token of each top-level field
}

func (o outline) has(field string) bool { return o.fields[field] != nil }

// isResponseOf reports whether the object is a response of the database that contains the records.
func (o outline) isResponseOf(d Database) bool {
	if d == Etcd && (o.has("header") || o.has("message")) { // An empty result and an error have no array.
		return true
	}
	return d.arrayName() != "" && o.fields[d.arrayName()] == json.Delim('[')
}

// peekReader reads from a buffered reader without consuming anything. It fails with
// bufio.ErrBufferFull at the end of the buffer.
type peekReader struct {
	r      *bufio.Reader
	offset int
}

// Read copies the next bytes of the underlying reader into b without consuming them there, so it
// cannot read further ahead than that reader's buffer size.
func (p *peekReader) Read(b []byte) (int, error) {
	ahead, err := p.r.Peek(max(p.offset+1, p.r.Buffered()))
	if len(ahead) <= p.offset {
		return 0, err
	}
	n := copy(b, ahead[p.offset:])
	p.offset += n
	return n, nil
}

// readOutline examines the first JSON object of the text without consuming it. It does not wait for
// input beyond the end of that object or its first syntax error.
func readOutline(t *textReader, opts *Options) (o outline) {
	d := json.NewDecoder(&peekReader{r: t.Reader})
	d.UseNumber()
	o.fields = map[string]json.Token{}
	token, err := d.Token()
	if token == json.Delim('[') {
		token, err = d.Token()
	}
	if token == json.Delim('{') {
		err = o.readObject(d, opts, "", 1)
	}
	if err == nil || errors.Is(err, bufio.ErrBufferFull) {
		o.spansLines = bytes.IndexByte(t.bufferedBytes()[:d.InputOffset()], '\n') >= 0
	}
	return o
}

// readObject reads the rest of an object whose opening brace has been read, and records its longest
// array of objects in o. path is the object's jq path, and depth is its nesting level. At depth 1,
// it also passes each field to inspectField.
func (o *outline) readObject(d *json.Decoder, opts *Options, path string, depth int) error {
	for {
		token, err := d.Token()
		name, ok := token.(string)
		if !ok {
			return err
		}
		if token, err = d.Token(); err != nil {
			return err
		}
		if depth == 1 {
			o.inspectField(name, token, opts)
		}
		switch {
		case token == json.Delim('{') && depth < maxWrapperDepth:
			err = o.readObject(d, opts, path+jqField(name), depth+1)
		case token == json.Delim('{'):
			_, err = skipNested(d)
		case token == json.Delim('['):
			start := d.InputOffset()
			var first json.Token
			if first, err = skipNested(d); first == json.Delim('{') && d.InputOffset()-start > o.arrayBytes {
				o.array, o.arrayBytes = path+jqField(name), d.InputOffset()-start
			}
		}
		if err != nil {
			return err
		}
	}
}

// inspectField records whether a top-level field is the key or identifies a well-known format.
func (o *outline) inspectField(name string, value json.Token, opts *Options) {
	o.fields[name] = value
	switch {
	case matchesField(name, opts.Key, "key"), strings.EqualFold(name, "key_base64"):
		o.hasKey = true
	case name == "type" && value == "FeatureCollection":
		o.format = "a GeoJSON feature collection"
	case name == "total_rows":
		o.format = "a CouchDB dump"
	}
}

// skipNested reads to the end of the array or object that was just opened, and returns the first token in it.
func skipNested(d *json.Decoder) (first json.Token, err error) {
	for n, depth := 0, 1; depth > 0; n++ {
		token, err := d.Token()
		if err != nil {
			return first, err
		}
		if n == 0 {
			first = token
		}
		switch token {
		case json.Delim('{'), json.Delim('['):
			depth++
		case json.Delim('}'), json.Delim(']'):
			depth--
		}
	}
	return first, nil
}

var jqIdentifier = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// jqField returns the jq filter that selects a field.
func jqField(name string) string {
	if name = truncateName(name); jqIdentifier.MatchString(name) {
		return "." + name
	}
	return "." + string(appendJSONString(nil, name))
}

// mapAdvice ends the error for an input that is a single JSON object without a key.
const mapAdvice = "; if the object maps keys to values, convert it with jq -c 'to_entries[]' and load the output"

// wrapperError explains how to load the records that the object wraps.
func (o outline) wrapperError() error {
	what, advice := "one JSON object", mapAdvice
	if o.format != "" {
		what, advice = o.format, ""
	}
	return fmt.Errorf("the input is %s that wraps its records in the array %s; extract them with jq -c %s and load the output "+
		"(jq before 1.7 rounds long numbers), or, if the object is itself a record, name its key field with --key%s",
		what, o.array, shellQuote(o.array+"[]"), advice)
}
