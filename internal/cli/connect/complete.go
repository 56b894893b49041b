package connect

import (
	"strings"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/index"
)

// CheckComplete returns the exit code Partial if a node has warned any client of r that a list, a count or a query
// can miss writes. A command calls it after it has printed its result. The warning has already been printed.
func (r *Remote) CheckComplete() error {
	if r.mayMissWrites.Load() {
		return exit.Code(exit.Partial)
	}
	return nil
}

// reportWarning prints the warning of a node, and remembers it for CheckComplete.
func (r *Remote) reportWarning(text string) {
	if warnsOfMissedWrites(text) {
		r.mayMissWrites.Store(true)
	}
	r.warn(text)
}

// warnsOfMissedWrites reports whether a warning, which can have several sentences, says that a result may be incomplete.
func warnsOfMissedWrites(warning string) bool {
	return strings.Contains(warning, coverage.MissedWritesWarning) || strings.Contains(warning, index.UncertainWarning)
}
