package auth

import (
	"regexp"
	"slices"
)

// A tokens file remembers the names of removed tokens, because a new token with such a name would make the client
// certificates of the removed token work again. Each name is a comment, so that every release can read the file.
const removedPrefix = "# removed: "

var removedLine = regexp.MustCompile(`(?m)^[ \t]*` + removedPrefix + `(\S+)[ \t\r]*$`)

// removedNames returns the names of the removed tokens in the contents of a tokens file.
func removedNames(data []byte) (names []string) {
	for _, match := range removedLine.FindAllSubmatch(data, -1) {
		names = append(names, string(match[1]))
	}
	return names
}

// withRemovedNames appends a line to data for each name that data lacks. YAML attaches a comment to an entry, so the
// removal of that entry also removes the lines of earlier names.
func withRemovedNames(data []byte, names []string) []byte {
	present := removedNames(data)
	for _, name := range names {
		if !slices.Contains(present, name) {
			data = append(data, removedPrefix+name+"\n"...)
		}
	}
	return data
}
