package check

import (
	"fmt"
	"slices"
	"time"
)

// These are the values of TypedReport.Result.
const (
	resultExact      = "exact"      // every request took effect exactly once
	resultAllowed    = "allowed"    // like exact, except for the elements in TypedReport.Readded
	resultUnverified = "unverified" // nothing is wrong, but some outcomes or values are unknown
	resultWrong      = "wrong"      // the final state of a key cannot result from its requests
)

// TypedReport summarizes the requests of a workload on a data type. Each request id counts once,
// however often it was sent.
type TypedReport struct {
	DataType string `json:"datatype"` // counter or set
	// Acknowledged and Unknown count the requests by their outcome after all retries. Removes is
	// the number of acknowledged requests that remove an element.
	Acknowledged int `json:"acknowledged"`
	Unknown      int `json:"unknown"`
	Removes      int `json:"removes"`
	Retries      int `json:"retries"`       // attempts other than the first attempt of each request
	RetriedAfter int `json:"retried_after"` // requests that were retried after the load phase
	// Readded counts the elements that outlived a remove, because two replicas may have applied their
	// add and the remove had seen only one of them. They are not violations.
	Readded int `json:"readded"`
	// Total is the sum of all counters, or the number of elements in all sets, in the final state.
	Total  int64  `json:"total"`
	Result string `json:"result"`
}

// addRetry applies a retry after the load phase to the write that it repeats.
func (k *keyHistory) addRetry(op *Op) {
	w := &k.writes[k.byID[op.ID]] // indexOp rejects a history in which that write is missing.
	w.attempts, w.retriedAfter = max(w.attempts, 1)+int32(op.Attempts), true
	if op.Outcome == outcomeOK && !w.isAcknowledged() {
		w.outcome, w.end, w.status, w.receipt, w.endpoint = outcomeOK[0], op.End, op.Status, op.Receipt, op.Endpoint
		w.votes = parseVotes(op.Receipt)
	}
}

// slowWrite is a duration after which a node may have stopped waiting for the owner to which it had
// forwarded a write.
const slowWrite = 100 * time.Millisecond

// mayBeDuplicated reports whether two replicas may have applied a write. That requires a second
// attempt, either by the client, or by a node whose first choice of an owner was slow or has failed.
func (l *writeIndex) mayBeDuplicated(w *write) bool {
	return w.attempts > 1 || w.end-w.start >= slowWrite.Microseconds() ||
		slices.ContainsFunc(l.faults, func(f [2]int64) bool { return f[0] <= w.end && w.start <= f[1] })
}

// finding is a violation that has not been added to a report yet.
type finding struct{ kind, text string }

// typedFindings returns the violations in a successful read of a counter or a set. The final state
// must reflect every acknowledged write. Any other read must reflect the writes that visibleTo selects.
func (k *keyHistory) typedFindings(op *Op) []finding {
	missingKind := "stale"
	if op.Final {
		missingKind = "lost"
	}
	mustReflect := k.visibleTo(op)
	if op.Final {
		mustReflect = (*write).isAcknowledged
	}
	if k.load.kind == kindTypedCounter {
		return k.counterFindings(op, mustReflect, missingKind)
	}
	return k.setFindings(op, mustReflect, missingKind)
}

// counterFindings compares the value of a counter with its increments, each of which adds 1. Only
// the final state has an upper bound, because two attempts of one increment may both count until
// their replicas have met.
func (k *keyHistory) counterFindings(op *Op, mustReflect func(*write) bool, missingKind string) []finding {
	var required, possible int64
	for i := range k.writes {
		if mustReflect(&k.writes[i]) {
			required++
		}
		if !k.writes[i].isRejected() {
			possible++
		}
	}
	switch {
	case op.Value < required:
		return []finding{{missingKind, fmt.Sprintf("%s is too low, because it must include %d acknowledged increments", k.describeTypedRead(op), required)}}
	case op.Final && op.Value > possible:
		return []finding{{"overcounted", fmt.Sprintf("%s is too high, because %d increments were acknowledged and %d have an unknown outcome",
			k.describeTypedRead(op), required, possible-required)}}
	}
	return nil
}

// setFindings compares the elements of a set with its adds and removes. Each element is added by
// only one request, and each remove has the context of a read that returned its element. The
// second application of an add is a new add, so it may outlive a remove.
func (k *keyHistory) setFindings(op *Op, mustReflect func(*write) bool, missingKind string) (found []finding) {
	report := func(kind, format string, args ...any) {
		found = append(found, finding{kind, k.describeTypedRead(op) + " " + fmt.Sprintf(format, args...)})
	}
	present := make(map[string]bool, len(op.Elements))
	for _, e := range op.Elements {
		present[e] = true
		switch i, ok := k.byID[e]; {
		case !ok || k.writes[i].start > op.End || k.writes[i].remove != "":
			report("unwritten", "has the element %s, which no client had started to add", e)
		case k.writes[i].isRejected():
			report("refused", "has %s, although that write was rejected", k.writes[i].describe(k))
		}
	}
	mayBeRemoved := map[string]bool{}
	for i := range k.writes {
		w := &k.writes[i]
		if w.remove == "" || w.isRejected() || w.start > op.End {
			continue
		}
		mayBeRemoved[w.remove] = true
		if add, ok := k.byID[w.remove]; ok && present[w.remove] && mustReflect(w) && !k.writes[add].mayBeDuplicated {
			report("resurrected", "has %s after %s", k.writes[add].describe(k), w.describe(k))
		}
	}
	for i := range k.writes {
		if w := &k.writes[i]; w.remove == "" && mustReflect(w) && !present[w.id()] && !mayBeRemoved[w.id()] {
			report(missingKind, "is missing %s, which no client had removed", w.describe(k))
		}
	}
	return found
}

// checkTypedRead adds the violations in a successful read to the report, and reports whether there
// were none.
func (vf *verifier) checkTypedRead(op *Op, k *keyHistory) bool {
	found := k.typedFindings(op)
	for _, f := range found {
		vf.addViolation(op, f.kind, "%s", f.text)
	}
	return len(found) == 0
}

// checkTypedFinalState checks the final state of a counter or a set, and adds the key to the totals
// of its workload. state is nil if the final reads have failed or disagree.
func (vf *verifier) checkTypedFinalState(k *keyHistory, state *Op) {
	totals := vf.report.workloadReport(k.workload).Typed
	for i := range k.writes {
		totals.add(&k.writes[i])
	}
	unknown := slices.IndexFunc(k.writes, func(w write) bool { return !w.isAcknowledged() && !w.isRejected() })
	if unknown >= 0 {
		w := &k.writes[unknown]
		vf.addViolation(w.asOp(k), "unverified", "the exact value of the key is unknown, because the retries of %s did not succeed", w.describe(k))
	}
	if state != nil {
		totals.Total += state.Value + int64(len(state.Elements))
		for _, e := range state.Elements {
			removed := slices.ContainsFunc(k.writes, func(w write) bool { return w.remove == e && w.isAcknowledged() })
			if add, ok := k.byID[e]; ok && removed && k.writes[add].mayBeDuplicated {
				totals.Readded++
			}
		}
	}
	switch {
	case state != nil && !vf.checkTypedRead(state, k):
		totals.Result = resultWrong
	case totals.Result == resultWrong:
	case state == nil || unknown >= 0:
		totals.Result = resultUnverified
	case totals.Readded > 0 && totals.Result == resultExact:
		totals.Result = resultAllowed
	}
}

// add counts one request.
func (t *TypedReport) add(w *write) {
	t.Retries += max(int(w.attempts)-1, 0)
	if w.retriedAfter {
		t.RetriedAfter++
	}
	switch {
	case w.isAcknowledged():
		t.Acknowledged++
		if w.remove != "" {
			t.Removes++
		}
	case !w.isRejected():
		t.Unknown++
	}
}

func (k *keyHistory) describeTypedRead(op *Op) string {
	if k.load.kind == kindTypedCounter {
		return describeReadWith(op, fmt.Sprintf("the value %d", op.Value))
	}
	return describeReadWith(op, fmt.Sprintf("%d element(s)", len(op.Elements)))
}
