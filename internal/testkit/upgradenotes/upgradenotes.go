// Package upgradenotes checks that the changelog has an upgrade step for each released name that is gone.
package upgradenotes

import (
	"regexp"
	"slices"
	"strings"
)

var (
	codeSpan = regexp.MustCompile("`[^`]+`")
	// word matches one part of a name, such as --port, put, Get or max_value_bytes.
	word = regexp.MustCompile(`[\w-]+`)
	// remark matches what follows a name in the lists of released names, and in the messages of apidiff.
	remark = regexp.MustCompile(`(=|: | is optional$| is declared for require$).*`)
)

// Missing returns the lines of released that offered lacks, and that have no upgrade step.
func Missing(changelog, released, offered string) []string {
	offeredNames := strings.Split(offered, "\n")
	gone := slices.DeleteFunc(strings.Split(strings.TrimSpace(released), "\n"), func(name string) bool {
		return slices.Contains(offeredNames, name)
	})

	return Unmentioned(changelog, gone)
}

// Unmentioned returns the changed names that have no upgrade step. A name has one if the upgrade notes
// of the newest version show its last part as code, or if it is a member of another changed name.
func Unmentioned(changelog string, changed []string) []string {
	mentioned := mentionedWords(changelog)

	var unmentioned []string
	for _, name := range changed {
		parts := partsOf(name)
		isMentioned := slices.Contains(mentioned, parts[len(parts)-1])
		isMember := slices.ContainsFunc(changed, func(other string) bool { return startsWith(parts, partsOf(other)) })
		if !isMentioned && !isMember {
			unmentioned = append(unmentioned, name)
		}
	}

	return unmentioned
}

// mentionedWords returns the words that the upgrade notes of the newest version show as code.
func mentionedWords(changelog string) []string {
	_, versions, _ := strings.Cut(changelog, "\n## ")
	newest, _, _ := strings.Cut(versions, "\n## ")
	_, notes, _ := strings.Cut(newest, "\n### Upgrade notes\n")

	code := strings.Join(codeSpan.FindAllString(notes, -1), " ")

	return word.FindAllString(code, -1)
}

func partsOf(name string) []string {
	return word.FindAllString(remark.ReplaceAllString(name, ""), -1)
}

// startsWith reports whether parts has the prefix and at least one more element.
func startsWith(parts, prefix []string) bool {
	return len(parts) > len(prefix) && slices.Equal(parts[:len(prefix)], prefix)
}
