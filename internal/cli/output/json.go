package output

import (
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
