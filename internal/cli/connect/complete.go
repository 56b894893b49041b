package connect

import (
	"slices"
	"strings"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/data/keyops"
)

// CheckComplete returns the exit code Partial if a node has warned any client of r that a write may not have had
// its full effect. A command calls it after it has printed its result. The warning has already been printed.
func (r *Remote) CheckComplete() error {
	if r.isIncomplete.Load() {
		return exit.Code(exit.Partial)
	}
	return nil
}

// reportWarning prints the warning of a node, and remembers it for CheckComplete.
func (r *Remote) reportWarning(text string) {
	isInText := func(sentence string) bool { return strings.Contains(text, sentence) }
	if slices.ContainsFunc(keyops.DoubtfulWriteWarnings, isInText) {
		r.isIncomplete.Store(true)
	}
	r.warn(text)
}
