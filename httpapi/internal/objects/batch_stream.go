package objects

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"unicode/utf8"
)

// streamPieceBytes limits how many bytes of values are encoded as JSON at once. Escaping can make a
// value six times as long, and the encoder copies it, so larger values are encoded piece by piece
// while they are sent.
const streamPieceBytes = 8 << 10

// writeStreamed writes the result as one line of JSON, and encodes the values in b.streamed piece
// by piece. Only the last write is checked, because a bufio.Writer keeps its first error.
func (b Result) writeStreamed(out *bufio.Writer) error {
	out.WriteByte('{')
	b.writeStreamedMembers(out)
	_, err := out.WriteString("}\n")
	return err
}

// writeStreamedMembers is like writeStreamed, but omits the braces around the result and the end of the line.
func (b Result) writeStreamedMembers(out *bufio.Writer) {
	siblings := b.Siblings
	b.Siblings = nil
	writeMembers(out, b)
	if siblings == nil {
		writeValueField(out, b.streamed[0])
		return
	}
	before := `,"siblings":[{`
	for i, s := range siblings {
		out.WriteString(before)
		writeMembers(out, s)
		writeValueField(out, b.streamed[i])
		before = "},{"
	}
	out.WriteString("}]")
}

// writeMembers writes a JSON object without its braces, so that more fields can follow.
func writeMembers(out *bufio.Writer, object any) {
	out.Write(bytes.TrimSuffix(jsonLine(object)[len("{"):], []byte("}\n")))
}

// writeValueField writes a comma and the JSON field "value", or "base64" if the value is not valid
// UTF-8.
func writeValueField(out *bufio.Writer, value []byte) {
	defer out.WriteByte('"')
	if !utf8.Valid(value) {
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
