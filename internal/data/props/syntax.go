package props

import (
	"bytes"
	"encoding/json"
	"fmt"
	"unicode/utf8"

	"cartwheel/internal/base/jsonsyntax"
)

// parseBody returns the fields of the "props" object in a JSON request body, and ignores the body's
// other fields. An error wraps form, and adds a line that locates the mistake.
func parseBody(body []byte, form error) (map[string]json.RawMessage, error) {
	body = bytes.TrimPrefix(body, []byte("\ufeff")) // Some editors write a byte order mark.
	wrong := func(format string, args ...any) (map[string]json.RawMessage, error) {
		return nil, fmt.Errorf("%w\n"+format, append([]any{form}, args...)...)
	}
	if !utf8.Valid(body) {
		at := 0
		for r, n := utf8.DecodeRune(body); r != utf8.RuneError || n != 1; r, n = utf8.DecodeRune(body[at:]) {
			at += n
		}
		return wrong("%s: invalid UTF-8", lineAndColumn(body, at))
	}
	if len(bytes.TrimSpace(body)) == 0 {
		return wrong("the body is empty")
	}
	if mistake := jsonsyntax.FindMistake(body); mistake != nil {
		return wrong("%s: %s", lineAndColumn(body, mistake.Offset), mistake.Message)
	}

	// Decode into maps, because a struct field would also match "Props".
	var top, given map[string]json.RawMessage
	err := json.Unmarshal(body, &top)
	switch props, ok := top["props"]; {
	case err != nil || top == nil:
		return wrong("the body is not a JSON object")
	case !ok:
		return wrong(`the field "props" is missing`)
	case json.Unmarshal(props, &given) != nil || given == nil:
		return wrong(`the field "props" is not a JSON object`)
	}
	return given, nil
}

// lineAndColumn formats the byte offset at in body as "line L, column C".
func lineAndColumn(body []byte, at int) string {
	before := body[:at]
	line := bytes.Count(before, []byte{'\n'}) + 1
	return fmt.Sprintf("line %d, column %d", line, utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])+1)
}
