package objects

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"unicode/utf8"
)

// pieceBytes is how much of an answer's values is JSON at one time. JSON takes up to six bytes for one, and its encoder makes
// copies. So larger values stay as they are until they are sent.
const pieceBytes = 8 << 10

// stream writes the line that encode would return with the values in it. out keeps its first error, so the last write tells.
func (b Result) stream(out *bufio.Writer) error {
	siblings := b.Siblings
	b.Siblings = nil
	writeOpen(out, b)
	if siblings == nil {
		writeValue(out, b.values[0])
	} else {
		before := `,"siblings":[`
		for i, s := range siblings {
			out.WriteString(before)
			writeOpen(out, s)
			writeValue(out, b.values[i])
			before = "},"
		}
		out.WriteString("}]")
	}
	_, err := out.WriteString("}\n")
	return err
}

// writeOpen writes an object without its closing brace.
func writeOpen(out *bufio.Writer, object any) {
	out.Write(bytes.TrimSuffix(jsonLine(object), []byte("}\n")))
}

// writeValue writes the field of a value.
func writeValue(out *bufio.Writer, value []byte) {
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
		n := min(len(value), pieceBytes)
		for n < len(value) && !utf8.RuneStart(value[n]) {
			n++
		}
		quoted := jsonLine(string(value[:n]))
		_, err = out.Write(quoted[1 : len(quoted)-len("\"\n")])
		value = value[n:]
	}
}
