package terms

import "regexp"

// These expressions describe as much of the syntax of package regexp as it takes to tell a group
// from a literal parenthesis.
const (
	quotedText  = `\\Q.*?(?:\\E|$)`
	escapedChar = `\\(?:x\{.*?\}|x..|[0-7]{1,3}|.)`

	namedClass = `\[:\^?[a-z]+:\]|\\[dDsSwW]|\\[pP](?:\{.*?\}|.)`
	classChar  = `(?:` + escapedChar + `|[^\]])`
	rangeEnd   = `(?:-` + classChar + `)?`
	classStart = `\[\^?(?:\]` + rangeEnd + `)?` // A leading ] does not end the class.
	charClass  = classStart + `(?:` + namedClass + `|` + classChar + rangeEnd + `)*\]`

	groupStart = `\((?:\?P?<\w+>|\?)?`
)

var groupsAndLiterals = regexp.MustCompile(`(?s)` + quotedText + `|` + escapedChar + `|` + charClass + `|` + groupStart)

// withoutCaptures makes all groups of a valid expression non-capturing. It edits the text, because
// package regexp cannot compile a syntax tree, and printing a tree is slow for large classes.
func withoutCaptures(expression string) string {
	return groupsAndLiterals.ReplaceAllStringFunc(expression, func(token string) string {
		startsCapture := token[0] == '(' && token != "(?"
		if startsCapture {
			return "(?:"
		}
		return token
	})
}
