package connect

import (
	"slices"
	"strings"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/data/keyops"
)

// The previous release warns with these sentences where this release fails, or reports gaps.
const (
	MissedWritesWarning = "The members that could not be read are enough for a write quorum, so this request can miss writes and deletes " +
		`that only they have; repeat it when "cartwheel status" shows a healthy cluster.`
	UncertainWarning = "Some members are unreachable, so the results may not reflect writes that relied on fallback nodes."
)

// incompleteWarnings are the sentences with which a node says that a result may be incomplete.
var incompleteWarnings = append([]string{MissedWritesWarning, UncertainWarning}, keyops.DoubtfulWriteWarnings...)

// CheckComplete returns the exit code Partial if a node has warned any client of r that a scan can miss writes, or that a
// write may not have had its full effect. A command calls it after it has printed its result. The warning has already been printed.
func (r *Remote) CheckComplete() error {
	if r.isIncomplete.Load() {
		return exit.Code(exit.Partial)
	}
	return nil
}

// reportWarning prints the warning of a node, and remembers it for CheckComplete.
func (r *Remote) reportWarning(text string) {
	isInText := func(sentence string) bool { return strings.Contains(text, sentence) }
	if slices.ContainsFunc(incompleteWarnings, isInText) {
		r.isIncomplete.Store(true)
	}
	r.warn(text)
}
