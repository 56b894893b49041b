package dataloss

import (
	"bytes"
	"context"
	"slices"
)

// maxKeyBytes limits the names in Incident.Keys.
const maxKeyBytes = 64 << 10

// mergeKeys returns the sorted union of two lists of names, as far as it fits into maxKeyBytes.
func mergeKeys(a, b [][]byte) (names [][]byte, isCut bool) {
	names = slices.CompactFunc(slices.SortedFunc(slices.Values(slices.Concat(a, b)), bytes.Compare), bytes.Equal)
	size := 0
	for i, name := range names {
		if size += len(name); size > maxKeyBytes {
			return names[:i], true
		}
	}
	return names, false
}

// Uncompared returns the open incidents in which a member may have voted on an old state of its store, and after which this
// process has not yet compared its linearizable keys. The node is not in sync while there are any. A process that is restored
// with its memory reports corruption of its whole store.
func (t *Tracker) Uncompared() []Incident {
	compared, _ := t.compared.Load().([]Incident)
	return t.state.Load().filterIncidents(func(i Incident) bool {
		return !i.Repaired && (i.Cause == RolledBack || i.Cause == Corruption && i.Scope.All) &&
			!slices.ContainsFunc(compared, func(c Incident) bool { return c.ID == i.ID })
	})
}

// compareKeys calls Config.CompareKeys if an incident requires it.
func (t *Tracker) compareKeys(ctx context.Context) {
	open, due := t.Open(), t.Uncompared()
	if len(due) > 0 && t.cfg.CompareKeys(ctx, func(name string) { t.reportConflict(due[0], name) }) {
		t.compared.Store(open)
	}
}

// reportConflict adds a key to the report that all members share for an incident. It starts another report if an operator has
// already acknowledged that one.
func (t *Tracker) reportConflict(cause Incident, name string) {
	t.updateAndPublish(func(d document) {
		i := cause
		for i.ID == cause.ID || d.Incidents[i.ID].Acknowledged > None {
			i = newIncident(Copies{Member: cause.Member, Name: cause.Name}, cause.Cause, "conflicts after "+i.ID)
		}
		i.Pending, i.Repaired, i.Keys = false, true, [][]byte{[]byte(name)}
		i.Risk = Risk{Possible, "some linearizable keys had two values with the same version, of which only the later one is kept"}
		if known, ok := d.Incidents[i.ID]; ok {
			i = known.merge(i)
		}
		d.Incidents[i.ID] = i
	})
}
