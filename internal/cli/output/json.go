package output

import (
	"bytes"
	"encoding/json"
	"io"
)

// PrintJSON prints v as indented JSON, without escaping HTML characters.
func PrintJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// PrintRawJSON prints a node's JSON response with indentation. It does not decode the response, so
// fields that this binary does not know are kept.
func PrintRawJSON(w io.Writer, raw json.RawMessage) error {
	var b bytes.Buffer
	if err := json.Indent(&b, bytes.TrimSpace(raw), "", "  "); err != nil {
		return err
	}
	b.WriteByte('\n')
	_, err := w.Write(b.Bytes())
	return err
}
