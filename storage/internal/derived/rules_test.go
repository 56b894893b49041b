package derived

import (
	"maps"
	"testing"
)

// growingRules keeps one index and log, and adds another to those of any earlier rule.
type growingRules struct {
	Indexer
	ChangeLogRule
}

func (growingRules) Indexes() []IndexID { return []IndexID{1, 2} }
func (growingRules) Scopes() []string   { return []string{"kept", "new"} }

func (growingRules) IndexesSince(old Indexer) (map[IndexID]bool, bool) {
	return map[IndexID]bool{2: true}, old != nil
}

func (growingRules) ScopesSince(old ChangeLogRule) (map[string]bool, bool) {
	return map[string]bool{"new": true}, old != nil
}

func TestOnlyAStartOrResetVisitsAllIndexesAndLogs(t *testing.T) {
	var d Data
	d.mu.indexes = map[IndexID]*IndexState{1: {}, 3: {}}
	d.mu.logs = map[string]*changeLog{"kept": {}, "old": {}}
	expect := func(what string, isReset bool, wantIndexes map[IndexID]bool, wantLogs map[string]bool) {
		t.Helper()
		indexes, logs := d.indexesToUpdate(growingRules{}, isReset), d.logsToUpdate(growingRules{}, isReset)
		if !maps.Equal(indexes, wantIndexes) || !maps.Equal(logs, wantLogs) {
			t.Errorf("%s: got %v and %v, want %v and %v", what, indexes, logs, wantIndexes, wantLogs)
		}
	}

	allIndexes := map[IndexID]bool{1: true, 2: true, 3: false}
	allLogs := map[string]bool{"kept": true, "new": true, "old": false}
	expect("the first rules", false, allIndexes, allLogs)

	d.Indexer, d.logScopes = growingRules{}, growingRules{}
	expect("later rules", false, map[IndexID]bool{2: true}, map[string]bool{"new": true})
	expect("a reset", true, allIndexes, allLogs)

	plainIndexer, plainLogs := struct{ Indexer }{growingRules{}}, struct{ ChangeLogRule }{growingRules{}}
	if !maps.Equal(d.indexesToUpdate(plainIndexer, false), allIndexes) || !maps.Equal(d.logsToUpdate(plainLogs, false), allLogs) {
		t.Error("rules that cannot list their differences must update all indexes and logs")
	}

	applyUpdates(d.mu.indexes, map[IndexID]*IndexState{2: {}, 3: nil})
	applyUpdates(d.mu.logs, map[string]*changeLog{"old": nil})
	indexes, logs := d.indexesToUpdate(nil, false), d.logsToUpdate(nil, false)
	if !maps.Equal(indexes, map[IndexID]bool{1: false, 2: false}) || !maps.Equal(logs, map[string]bool{"kept": false}) {
		t.Errorf("without rules, got %v and %v, want all remaining indexes and logs to end", indexes, logs)
	}
}
