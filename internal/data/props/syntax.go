package props

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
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
	// Decode into maps, because a struct field would also match "Props".
	var top, given map[string]json.RawMessage
	err := json.Unmarshal(body, &top)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return wrong("%s", describeSyntaxError(body, syntax))
	}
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

// expectedTokens maps phrases in encoding/json's syntax errors to a description of what was
// expected. The first match applies.
var expectedTokens = [...]struct{ words, missing string }{
	{"beginning of value", "a value"},
	{"beginning of object key", "a name in double quotes"},
	{"after object key:value pair", "a comma or }"},
	{"after object key", "a colon"},
	{"after array element", "a comma or ]"},
	{"after top-level value", "the end of the body"},
	{"in string escape", `one of "\/bfnrtu after a backslash`},
	{"hexadecimal", `four hexadecimal digits after \u`},
	{"in string literal", "an escape sequence instead of a control character"},
	{"in numeric literal", "a digit"},
	{"in literal", "true, false or null"},
}

// describeSyntaxError returns a message that says where body stops being valid JSON, and what was
// expected there.
func describeSyntaxError(body []byte, err *json.SyntaxError) string {
	text := err.Error()
	if len(bytes.TrimSpace(body)) == 0 {
		return "the body is empty"
	}
	if strings.Contains(text, "unexpected end") {
		return lineAndColumn(body, len(body)) + ": unexpected end of the JSON"
	}
	at := max(int(err.Offset)-1, 0)
	if strings.Contains(text, "max depth") {
		return lineAndColumn(body, at) + ": the JSON is nested too deeply"
	}
	found, _ := utf8.DecodeRune(body[at:])
	for _, e := range expectedTokens {
		if strings.Contains(text, e.words) {
			return fmt.Sprintf("%s: expected %s, found %q", lineAndColumn(body, at), e.missing, found)
		}
	}
	return lineAndColumn(body, at) + ": " + text
}
