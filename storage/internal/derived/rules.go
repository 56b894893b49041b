package derived

// With thousands of indexes and logs, a new rule usually differs from the active one in a single
// bucket. A rule that implements one of these interfaces spares the batch writer a pass over the
// others.
//
// The result has at least the indexes or logs that only one of the two rules has, and says for each
// whether the receiver has it. ok is false if the rules cannot be compared. old may be nil.
type (
	incrementalIndexer interface {
		IndexesSince(old Indexer) (isWanted map[IndexID]bool, ok bool)
	}
	incrementalLogRule interface {
		ScopesSince(old ChangeLogRule) (isWanted map[string]bool, ok bool)
	}
)

// indexesToUpdate returns the indexes that may have to start or end, and whether next wants each.
func (d *Data) indexesToUpdate(next Indexer, isReset bool) map[IndexID]bool {
	if next == nil {
		return markWanted(d.mu.indexes, nil)
	}
	if incremental, ok := next.(incrementalIndexer); ok && !isReset {
		if isWanted, ok := incremental.IndexesSince(d.Indexer); ok {
			return isWanted
		}
	}
	return markWanted(d.mu.indexes, next.Indexes())
}

// logsToUpdate is like indexesToUpdate, for the change logs.
func (d *Data) logsToUpdate(next ChangeLogRule, isReset bool) map[string]bool {
	if next == nil {
		return markWanted(d.mu.logs, nil)
	}
	if incremental, ok := next.(incrementalLogRule); ok && !isReset {
		if isWanted, ok := incremental.ScopesSince(d.logScopes); ok {
			return isWanted
		}
	}
	return markWanted(d.mu.logs, next.Scopes())
}

// markWanted maps the wanted keys to true, and the other keys of current to false.
func markWanted[K comparable, V any](current map[K]V, wanted []K) map[K]bool {
	isWanted := make(map[K]bool, len(wanted))
	for key := range current {
		isWanted[key] = false
	}
	for _, key := range wanted {
		isWanted[key] = true
	}
	return isWanted
}

// applyUpdates copies updates into states. A nil update removes its key.
func applyUpdates[K comparable, V any](states, updates map[K]*V) {
	for key, state := range updates {
		if state == nil {
			delete(states, key)
		} else {
			states[key] = state
		}
	}
}
