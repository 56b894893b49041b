package check

import (
	"bytes"
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"time"

	"cartwheel/internal/tools/check/linearizable"
)

// searchLimits bounds the search for a valid order of one key's operations.
var searchLimits = linearizable.Limits{Timeout: 10 * time.Second}

const (
	// maxTimedOutSearches bounds the duration of Verify. After that many searches of a workload have
	// run out of time, its remaining keys are undecided without a search.
	maxTimedOutSearches = 10
	// maxVisualizations is the number of violations for which a report keeps a visualization.
	maxVisualizations = 10
)

// These are the values of LinearizableReport.Result.
const (
	resultLinearizable = "linearizable"
	resultViolated     = "violated"
	resultUndecided    = "undecided"
)

// LinearizableReport is the part of a report that is specific to a workload on linearizable keys.
type LinearizableReport struct {
	// Result is "linearizable", "violated", or "undecided" if some key could not be checked completely.
	Result string `json:"result"`
	// Refused counts the writes whose condition was false, the deletes of a key without a value, and
	// the attempts to acquire a lock that was held. They are part of Counts.Failed.
	Refused       int `json:"refused"`
	UndecidedKeys int `json:"undecided_keys"` // keys for which the search ran out of time
}

// noteViolation updates the result for a violation of the given kind.
func (r *LinearizableReport) noteViolation(kind string) {
	switch {
	case kind != "unverified":
		r.Result = resultViolated
	case r.Result == resultLinearizable:
		r.Result = resultUndecided
	}
}

// call is the compact form of an operation on a linearizable key.
type call struct {
	client, seq           int
	start, end, heldUntil int64
	request               linearizable.Request
	result                linearizable.Result
}

// addCall saves an operation on a linearizable key for checkLinearizableKey.
func (vf *verifier) addCall(op *Op, k *keyHistory) {
	c := call{client: op.Client, seq: op.Seq, start: op.Start, end: op.End, heldUntil: op.HeldUntil}
	c.request = linearizable.Request{Key: op.Key, IfVersion: op.IfVersion, IfAbsent: op.IfAbsent}
	c.result.Version = op.Version
	switch {
	case op.Type == typeRead:
		for _, v := range op.Values { // A second value would make the result differ from every write.
			c.result.Value += valueName(v.ID, v.Digest)
		}
	case op.Delete:
		c.request.Kind = linearizable.Delete
	default:
		c.request.Kind, c.request.Value = linearizable.Put, valueName(op.ID, op.Digest)
	}
	switch {
	case op.Outcome == outcomeUnknown:
		c.result = linearizable.Result{Outcome: linearizable.Unknown}
	case op.Status == http.StatusNotFound:
		c.result.Outcome = linearizable.NotFound
	case op.Status == http.StatusPreconditionFailed:
		c.result.Outcome = linearizable.Refused
	case op.Outcome == outcomeOK:
		c.result.Outcome = linearizable.OK
	default:
		c.result.Outcome = linearizable.NotApplied
	}
	if op.Type == typeWrite && op.Outcome == outcomeFail && c.result.IsDefinite() {
		vf.report.workloadReport(op.Workload).Linearizable.Refused++
	}
	if k.load.kind == kindLock {
		// The Go client does not reveal renewals and releases. To the model, a lock is therefore a value
		// that may vanish at any time, and only the successful acquisitions say anything about it.
		if c.request.IfAbsent, c.request.Expires = true, true; c.result.Outcome != linearizable.OK {
			return
		}
	}
	vf.calls[k.keyName] = append(vf.calls[k.keyName], c)
}

// valueName identifies a value. The name is escaped, because it becomes part of a web page.
func valueName(id, digest string) string { return url.QueryEscape(id + "_" + digest) }

// checkLinearizableKey checks all operations on one key of the workload cas or lock.
func (vf *verifier) checkLinearizableKey(k *keyHistory) {
	wl, calls := vf.report.workloadReport(k.workload), vf.calls[k.keyName]
	wholeKey := &Op{Workload: k.workload, Key: k.key, Client: -1}
	if len(k.writes) > 0 {
		wl.Keys++
	}
	if k.load.kind == kindLock {
		vf.checkLeases(k, calls)
	} else if state, reason := agreedState(vf.finalReads[k.keyName]); len(k.writes) > 0 && state == nil && reason != divergedReason {
		// Final reads may differ, because an unknown write may take effect between them.
		vf.addViolation(wholeKey, "unverified", "%s", reason)
	}
	found := linearizable.Report{Undecided: []string{k.key}}
	if wl.Linearizable.UndecidedKeys < maxTimedOutSearches {
		found = replay(calls).Check(searchLimits)
	}
	if len(found.Undecided) > 0 {
		wl.Linearizable.UndecidedKeys++
		vf.addViolation(wholeKey, "unverified", "the linearizability checker ran out of time, so there is no result; "+
			"use fewer --clients or more --hot-keys")
	}
	for _, v := range found.Violations {
		if at := len(vf.report.Violations); at < maxViolations && len(vf.report.visualizations) < maxVisualizations {
			vf.report.visualizations = append(vf.report.visualizations, visualization{at, v})
		}
		vf.addViolation(wholeKey, "nonlinearizable", "%s", v.Reason)
	}
}

// replay returns the calls as a history. Calls that start and end in the same microsecond count as
// concurrent. The final reads appear as the client after the last one.
func replay(calls []call) *linearizable.History {
	type event struct {
		at          int64
		isEnd, call int
	}
	var events []event
	finalReader := 0
	for i, c := range calls {
		events = append(events, event{c.start, 0, i}, event{c.end, 1, i})
		finalReader = max(finalReader, min(c.client, MaxClients)+1)
	}
	slices.SortStableFunc(events, func(a, b event) int { return cmp.Or(cmp.Compare(a.at, b.at), a.isEnd-b.isEnd) })
	history, started := new(linearizable.History), make([]*linearizable.Operation, len(calls))
	for _, e := range events {
		switch c := calls[e.call]; {
		case e.isEnd == 1:
			started[e.call].Record(c.result)
		case c.client < 0:
			started[e.call] = history.Begin(finalReader, c.request)
		default:
			started[e.call] = history.Begin(min(c.client, MaxClients), c.request)
		}
	}
	return history
}

// checkLeases reports leases that overlap, and fencing tokens that do not rise from one lease to the
// next. It ignores a lease that had already ended when its client received it.
func (vf *verifier) checkLeases(k *keyHistory, acquisitions []call) {
	leases := slices.DeleteFunc(slices.Clone(acquisitions), func(c call) bool { return c.heldUntil == 0 })
	slices.SortStableFunc(leases, func(a, b call) int { return cmp.Compare(a.end, b.end) })
	var longest call // the earlier lease that ends last
	for i, lease := range leases {
		op := &Op{Workload: k.workload, Key: k.key, Client: lease.client, Seq: lease.seq, End: lease.end}
		switch {
		case i == 0:
		case lease.end < longest.heldUntil:
			vf.addViolation(op, "overlap", "%s overlaps %s", lease.describeLease(), longest.describeLease())
		case lease.result.Version <= leases[i-1].result.Version:
			vf.addViolation(op, "token", "%s does not have a higher token than %s", lease.describeLease(), leases[i-1].describeLease())
		}
		if lease.heldUntil > longest.heldUntil {
			longest = lease
		}
	}
}

func (c call) describeLease() string {
	return fmt.Sprintf("the lease %d.%d (token %d, held from %s to %s)", c.client, c.seq, c.result.Version, formatMicros(c.end), formatMicros(c.heldUntil))
}

// visualization belongs to the violation with the given index in Report.Violations.
type visualization struct {
	index int
	linearizable.Violation
}

// SaveVisualizations writes a web page for each of the first ten keys that are not linearizable,
// and sets Violation.Visualization. The pages are next to the history file, and start with its name.
func (r *Report) SaveVisualizations(historyPath string) error {
	for i, v := range r.visualizations {
		var page bytes.Buffer
		path := fmt.Sprintf("%s.violation-%d.html", historyPath, i+1)
		err := v.Visualize(&page)
		if err == nil {
			err = os.WriteFile(path, page.Bytes(), 0o600)
		}
		if err != nil {
			return fmt.Errorf("check: save the visualization of a violation: %w", err)
		}
		r.Violations[v.index].Visualization = path
	}
	return nil
}
