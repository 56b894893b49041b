package objects

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"cartwheel/internal/server/web"
)

// causePrefix matches what precedes the reason in a cause: the members that have passed the cause on, and a package name.
// The group captures the last member, which is the one that has failed. Causes arrive from other nodes as text.
var causePrefix = regexp.MustCompile(`^(?:member (\S+): )*(?:(?:cas|replica|transport): )*`)

// summarizeCauses shortens the causes of a failed linearizable request, which several owners may have tried to run. The
// result has each reason once, with the members that it applies to. Each member appears only with its latest reason.
func summarizeCauses(causes []error) []error {
	var general, members []string
	latest := map[string]string{}
	for _, cause := range causes {
		text := web.OneLine(cause)
		prefix := causePrefix.FindStringSubmatch(text)
		member, reason := prefix[1], text[len(prefix[0]):]
		if member == "" {
			general = appendDistinct(general, reason)
		} else {
			members, latest[member] = appendDistinct(members, member), reason
		}
	}
	reasons, membersOf := general, map[string][]string{}
	for _, member := range members {
		if reason := latest[member]; !slices.Contains(general, reason) {
			reasons, membersOf[reason] = appendDistinct(reasons, reason), append(membersOf[reason], member)
		}
	}
	summary := make([]error, len(reasons))
	for i, reason := range reasons {
		if names := membersOf[reason]; len(names) == 1 {
			reason = "member " + names[0] + ": " + reason
		} else if len(names) > 1 {
			reason = "members " + strings.Join(names, ", ") + ": " + reason
		}
		summary[i] = errors.New(reason)
	}
	return summary
}

func appendDistinct(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}
