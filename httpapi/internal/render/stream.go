package render

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
	"unicode/utf8"

	"cartwheel/internal/base/valuesize"
)

// streamPieceBytes limits how many bytes of values are encoded as JSON at once. Escaping can make a
// value six times as long, and the encoder copies it, so larger values are encoded piece by piece
// while they are sent.
const streamPieceBytes = 8 << 10

// WriteStreamed writes the result as one line of JSON, and encodes the values in r.streamed piece
// by piece. Only the last write is checked, because a bufio.Writer keeps its first error.
func (r Result) WriteStreamed(out *bufio.Writer) error {
	out.WriteByte('{')
	r.writeStreamedMembers(out)
	_, err := out.WriteString("}\n")
	return err
}

// writeStreamedMembers is like WriteStreamed, but omits the braces around the result and the end of the line.
func (r Result) writeStreamedMembers(out *bufio.Writer) {
	siblings := r.Siblings
	r.Siblings = nil
	writeMembers(out, r)
	if siblings == nil {
		r.writeValue(out, r.streamed[0], r.ValueBytes)
		return
	}
	before := `,"siblings":[{`
	for i, s := range siblings {
		out.WriteString(before)
		writeMembers(out, s)
		s.writeValue(out, r.streamed[i], r.ValueBytes)
		before = "},{"
	}
	out.WriteString("}]")
}

// writeMembers writes a JSON object without its braces, so that more fields can follow.
func writeMembers(out *bufio.Writer, object any) {
	out.Write(bytes.TrimSuffix(jsonLine(object)[len("{"):], []byte("}\n")))
}

// writeValue writes a comma and the field that holds the streamed value of v. objectBytes is
// the size of all values of the result.
func (v *ResultValue) writeValue(out *bufio.Writer, value []byte, objectBytes int64) {
	if !v.isInline {
		writeValueField(out, value, objectBytes)
		return
	}
	out.WriteString(`,"json":`)
	for _, b := range value {
		if b != '\n' && b != '\r' { // A result is one line, and JSON has line breaks only between its tokens.
			out.WriteByte(b)
		}
	}
}

// maxEscapedBytes is the size of the largest object whose values may all grow sixfold, because clients read 64 MiB.
const maxEscapedBytes = 10 << 20

// needsBase64 reports whether a value is binary. Zeros are valid UTF-8, but their escapes would turn 8 MB into 48 MB, and
// two such siblings would exceed what clients read. Values within the default limit keep their released form, unless
// their object has many of them.
func needsBase64(value []byte, objectBytes int64) bool {
	if !utf8.Valid(value) {
		return true
	}
	if len(value) <= valuesize.DefaultLimit && objectBytes <= maxEscapedBytes {
		return false
	}

	controls := 0
	for _, b := range value {
		isSpace := b == '\n' || b == '\r' || b == '\t'
		if b < ' ' && !isSpace {
			controls++
		}
	}
	return controls > len(value)/8
}

// writeValueField writes a comma and the JSON field "value" or "base64".
func writeValueField(out *bufio.Writer, value []byte, objectBytes int64) {
	defer out.WriteByte('"')
	if needsBase64(value, objectBytes) {
		out.WriteString(`,"base64":"`)
		enc := base64.NewEncoder(base64.StdEncoding, out)
		enc.Write(value)
		enc.Close()
		return
	}
	_, err := out.WriteString(`,"value":"`)
	for len(value) > 0 && err == nil {
		n := min(len(value), streamPieceBytes)
		for n < len(value) && !utf8.RuneStart(value[n]) {
			n++
		}
		quoted := jsonLine(string(value[:n]))
		_, err = out.Write(quoted[1 : len(quoted)-len("\"\n")])
		value = value[n:]
	}
}

// IsEncodedInPieces reports whether the values are too large for Encode, and need WriteStreamed or an [Encoder].
func (r *Result) IsEncodedInPieces() bool { return r.streamed != nil }

// Encoder encodes many results with one buffer. The zero value is ready for use, and must not be copied afterwards.
type Encoder struct {
	line    bytes.Buffer
	encoder *json.Encoder // writes to line
}

// AppendMembers appends the members of the result's JSON object to dst, without the braces, so that the caller can add
// members of its own.
//
// Escaping can make a value six times as long. A large value is therefore appended in pieces, and spill is called with
// the buffer after each piece. spill may send the buffer, and returns the buffer to which the next piece is appended. If
// spill is nil, the whole result is appended.
func (e *Encoder) AppendMembers(dst []byte, r *Result, spill func([]byte) []byte) []byte {
	if r.streamed != nil {
		w := &spillWriter{dst, spill}
		out := bufio.NewWriterSize(w, streamPieceBytes)
		r.writeStreamedMembers(out)
		_ = out.Flush() // A spillWriter never fails.
		return w.buffer
	}
	e.encode(r)
	dst = append(dst, e.line.Bytes()[len("{"):e.line.Len()-len("}\n")]...)
	if r.typedJSON != nil {
		dst = append(append(dst, ','), r.typedJSON...)
	}
	return dst
}

// Encode returns the result as one line of JSON, which is valid until the next use of e. A result with streamed values
// needs WriteStreamed or AppendMembers instead.
func (e *Encoder) Encode(r *Result) []byte {
	e.encode(r)
	if r.typedJSON == nil {
		return e.line.Bytes()
	}
	// The value can be large, so it must not stay in the buffer.
	return slices.Concat(e.line.Bytes()[:e.line.Len()-len("}\n")], []byte(","), r.typedJSON, []byte("}\n"))
}

// encode replaces e.line by v as one line of JSON without HTML escaping. It panics if v cannot be encoded.
func (e *Encoder) encode(v any) {
	if e.encoder == nil {
		e.encoder = json.NewEncoder(&e.line)
		e.encoder.SetEscapeHTML(false)
	}
	e.line.Reset()
	if err := e.encoder.Encode(v); err != nil {
		panic("httpapi: encode a result: " + err.Error())
	}
}

// jsonLine returns v as one line of JSON.
func jsonLine(v any) []byte {
	var e Encoder
	e.encode(v)
	return e.line.Bytes()
}

// spillWriter appends to a buffer, and offers the buffer to spill after each write.
type spillWriter struct {
	buffer []byte
	spill  func([]byte) []byte // may be nil
}

func (w *spillWriter) Write(p []byte) (int, error) {
	w.buffer = append(w.buffer, p...)
	if w.spill != nil {
		w.buffer = w.spill(w.buffer)
	}
	return len(p), nil
}
