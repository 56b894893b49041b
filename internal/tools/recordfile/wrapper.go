package recordfile

import (
	"bufio"
	"bytes"
	"encoding/json/jsontext"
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
	array      string // the jq path of the longest array of objects in the object; empty if there is none
	arrayBytes int64
	fields     map[string]jsontext.Token // the first token of each top-level field
}

// has reports whether the object has the field with another value than null.
func (o outline) has(field string) bool {
	token, exists := o.fields[field]
	return exists && token.Kind() != 'n'
}

// isResponseOf reports whether the object is a response of the database that contains the records.
func (o outline) isResponseOf(d Database) bool {
	if d == Etcd && (o.has("header") || o.has("message")) { // An empty result and an error have no array.
		return true
	}
	return d.arrayName() != "" && o.fields[d.arrayName()].Kind() == '['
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
	d := jsontext.NewDecoder(&peekReader{r: t.Reader}, lenientJSON...)
	o.fields = map[string]jsontext.Token{}
	token, err := d.ReadToken()
	if token.Kind() == '[' {
		token, err = d.ReadToken()
	}
	if token.Kind() == '{' {
		err = o.readObject(d, opts, "")
	}
	if err == nil || errors.Is(err, bufio.ErrBufferFull) {
		o.spansLines = bytes.IndexByte(t.bufferedBytes()[:d.InputOffset()], '\n') >= 0
	}
	return o
}

// readObject reads the rest of an object whose opening brace has been read, and records its longest
// array of objects in o. path is the object's jq path, which is empty for the outlined object.
func (o *outline) readObject(d *jsontext.Decoder, opts *Options, path string) error {
	depth := d.StackDepth()
	for {
		token, err := d.ReadToken()
		if token.Kind() != '"' {
			return err
		}
		name := token.String()
		if token, err = d.ReadToken(); err != nil {
			return err
		}
		if path == "" {
			o.fields[name] = token.Clone()
			o.hasKey = o.hasKey || matchesField(name, opts.Key, "key") || strings.EqualFold(name, "key_base64")
		}

		kind, start := token.Kind(), d.InputOffset()
		isArrayOfObjects := kind == '[' && d.PeekKind() == '{'
		if kind == '{' && depth < maxWrapperDepth {
			err = o.readObject(d, opts, path+jqField(name))
		}
		for err == nil && d.StackDepth() > depth {
			_, err = d.ReadToken()
		}

		if size := d.InputOffset() - start; isArrayOfObjects && size > o.arrayBytes {
			o.array, o.arrayBytes = path+jqField(name), size
		}
		if err != nil {
			return err
		}
	}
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
	return fmt.Errorf("the input is one JSON object that wraps its records in the array %s; extract them with jq -c %s and load the output "+
		"(jq before 1.7 rounds long numbers), or, if the object is itself a record, name its key field with --key%s",
		o.array, shellQuote(o.array+"[]"), mapAdvice)
}
