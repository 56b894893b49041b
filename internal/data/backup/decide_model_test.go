package backup

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/vclock"
)

// keyState is the state of one key, both as the store has it and as a model describes it. The model
// uses sets of write names instead of clocks, and it retains the history that reaping removes from
// the store.
type keyState struct {
	object    vclock.Object
	reapEpoch uint64

	current  map[string]bool // writes that are siblings of the record; tombstones start with "-"
	replaced map[string]bool // writes that clients have overwritten or deleted
}

func (k keyState) clone() keyState {
	k.current, k.replaced = maps.Clone(k.current), maps.Clone(k.replaced)
	return k
}

// values returns the names of the current writes that are not tombstones.
func (k keyState) values() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(k.current)), func(name string) bool { return name[0] == '-' })
}

// keyHistory applies operations to a key. A single backup is taken at some point.
type keyHistory struct {
	versionMaker
	keyState
	snapshot keyState // an earlier state of the data directory
	clock    uint64   // source of reap epochs, which increase even after a rollback
	trace    string   // the names of the steps so far
}

// historySteps are the operations of a history.
var historySteps = []struct {
	name  string
	apply func(h *keyHistory)
}{
	{"update", func(h *keyHistory) { h.write("v", h.keyState) }},
	{"blind write", func(h *keyHistory) { h.write("v", keyState{}) }},
	{"write with an old context", func(h *keyHistory) { h.write("v", h.snapshot) }},
	{"delete", func(h *keyHistory) { h.write("-", h.keyState) }},
	{"reap", (*keyHistory).reap},
	{"snapshot", func(h *keyHistory) { h.snapshot = h.clone() }},
	{"roll back", func(h *keyHistory) { h.keyState = h.snapshot.clone() }},
}

// write stores a value or a tombstone with the context of an earlier read.
func (h *keyHistory) write(prefix string, read keyState) {
	h.time += 10
	name := fmt.Sprint(prefix, uint64(h.time))
	w := vclock.Write{Context: read.object.Context(), RequestID: vclock.NewRequestID(), Time: h.time, Deleted: prefix == "-"}
	if !w.Deleted {
		w.Value = []byte(name)
	}
	h.object = vclock.Record{Object: h.object}.Put(w, vclock.NewActors(uint64(h.time))).Object
	for _, seen := range []map[string]bool{read.current, read.replaced} {
		for old := range maps.Clone(seen) {
			delete(h.current, old)
			h.replaced[old] = true
		}
	}
	h.current[name] = true
}

// reap runs a reaping round in the key's partition, which removes the key if it is deleted.
func (h *keyHistory) reap() {
	h.clock++
	h.reapEpoch = h.clock
	if len(h.values()) == 0 {
		maps.Copy(h.replaced, h.current)
		h.object, h.current = vclock.Object{}, map[string]bool{}
	}
}

// TestRestoreFollowsModel tries every history of three steps before a backup and three after it.
func TestRestoreFollowsModel(t *testing.T) {
	longtest.Heavy(t)
	const stepsBefore, stepsAfter = 3, 3
	empty := keyState{current: map[string]bool{}, replaced: map[string]bool{}}
	start := keyHistory{keyState: empty, snapshot: empty}

	outcomes := map[Outcome]int{}
	start.forEachContinuation(stepsBefore, func(saved keyHistory) {
		if saved.object.Missing() {
			return // the backup does not contain the key
		}

		saved.trace += "BACKUP, "
		saved.forEachContinuation(stepsAfter, func(h keyHistory) {
			for _, revive := range []bool{false, true} {
				outcome, problem := checkRestore(saved.keyState, h.keyState, revive)
				if outcomes[outcome]++; problem != "" {
					t.Fatalf("%srestore with revive=%v reports %q: %s", h.trace, revive, outcome, problem)
				}
			}
		})
	})
	if len(outcomes) != 6 {
		t.Errorf("the histories do not reach all six outcomes: %v", outcomes)
	}
}

// forEachContinuation visits every history that adds the given number of steps to h.
func (h *keyHistory) forEachContinuation(steps int, visit func(keyHistory)) {
	if steps == 0 {
		visit(*h)
		return
	}

	for _, step := range historySteps {
		next := *h
		next.keyState = h.clone()
		next.trace += step.name + ", "
		step.apply(&next)
		next.forEachContinuation(steps-1, visit)
	}
}

// checkRestore restores a key and returns the rule that the result violates, if any.
func checkRestore(saved, current keyState, revive bool) (outcome Outcome, problem string) {
	j := restorePolicy{revive: revive, backupEpoch: saved.reapEpoch, currentEpoch: current.reapEpoch, now: now, randomID: rand.Uint64}
	sent, outcome := j.decide(saved.object, current.object, false)
	after := merged(current.object, sent)
	result := strings.Fields(strings.ReplaceAll(formatValues(after), "-", ""))
	for _, v := range current.values() {
		if !saved.replaced[v] && !slices.Contains(result, v) {
			return outcome, fmt.Sprintf("%s is lost, although the backup does not replace it", v)
		}
	}
	for _, v := range result {
		if current.replaced[v] && outcome != Revived {
			return outcome, fmt.Sprintf("%s was deleted or overwritten, and is back", v)
		}
	}
	// The record is an older version of the saved one, so the restore has to bring it up to date.
	older := len(current.current) > 0
	for name := range current.current {
		older = older && (saved.current[name] || saved.replaced[name])
	}
	listed := outcome != Restored && outcome != Unchanged
	for _, v := range saved.values() {
		if !current.replaced[v] && !slices.Contains(result, v) && (older || !listed) {
			return outcome, fmt.Sprintf("%s is not restored", v)
		}
	}
	switch {
	case outcome == Revived && !revive:
		return outcome, "the key was revived without the option"
	case revive && len(saved.values()) > 0 && len(result) == 0:
		return outcome, "the key has no value"
	}
	if again, _ := j.decide(saved.object, after, false); !merged(after, again).Equal(after) {
		return outcome, "a second restore changes the key"
	}
	return outcome, ""
}
