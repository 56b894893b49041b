package check

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/tools/check/linearizable"
)

// historyOf numbers the operations, and returns them as a complete history of one key.
func historyOf(load string, ops ...Op) iter.Seq2[Op, error] {
	return func(yield func(Op, error) bool) {
		for i, op := range ops {
			op.Workload, op.Key, op.Seq = load, "k", i+1
			if op.Type == typeWrite {
				op.ID = op.id()
			}
			if !yield(op, nil) {
				return
			}
		}
		yield(Op{Type: typeEnd}, nil)
	}
}

func writeAt(start int64, outcome string, status int, ifVersion, version uint64) Op {
	return Op{Type: typeWrite, Start: start, End: start + 2, Outcome: outcome, Status: status, IfVersion: ifVersion, Version: version}
}

func finalReadAt(start int64, id string, version uint64) Op {
	return Op{Type: typeRead, Client: finalClient, Final: true, Start: start, End: start + 2, Outcome: outcomeOK, Status: 200,
		Values: []ObservedValue{{ID: id}}, Version: version}
}

func leaseAt(start, from, until int64, token uint64) Op {
	return Op{Type: typeWrite, Start: start, End: from, HeldUntil: until, Outcome: outcomeOK, Status: 204, Version: token}
}

func expectResult(t *testing.T, name string, history iter.Seq2[Op, error], kinds, result string) *Report {
	t.Helper()
	report, err := Verify(history)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	var found []string
	for _, v := range report.Violations {
		found = append(found, v.Kind)
	}
	if got := report.Workloads[0].Linearizable.Result; strings.Join(found, " ") != kinds || got != result || report.Clean != (kinds == "") {
		t.Errorf("%s: the result is %s with %v, want %s with %q", name, got, report.Violations, result, kinds)
	}
	return report
}

func TestVerifyLinearizableWorkloads(t *testing.T) {
	first, deleted := writeAt(0, outcomeOK, 204, 0, 5), writeAt(10, outcomeOK, 204, 5, 6)
	deleted.Delete = true
	for _, c := range []struct {
		name, load, kinds, result string
		ops                       []Op
	}{
		{"one winner", "cas", "", resultLinearizable,
			[]Op{first, writeAt(10, outcomeOK, 204, 5, 6), writeAt(10, outcomeFail, 412, 5, 6), finalReadAt(20, "0.2", 6)}},
		{"two winners", "cas", "nonlinearizable", resultViolated,
			[]Op{first, writeAt(10, outcomeOK, 204, 5, 6), writeAt(10, outcomeOK, 204, 5, 7), finalReadAt(20, "0.3", 7)}},
		{"a false refusal", "cas", "nonlinearizable", resultViolated, []Op{first, writeAt(10, outcomeFail, 412, 5, 0), finalReadAt(20, "0.1", 5)}},
		{"a deleted value returns", "cas", "nonlinearizable", resultViolated, []Op{first, deleted, finalReadAt(20, "0.1", 5)}},
		{"a read starts in the microsecond of a response", "cas", "", resultLinearizable, []Op{first, deleted, finalReadAt(12, "0.1", 5)}},
		{"an unknown write takes effect late", "cas", "", resultLinearizable,
			[]Op{first, writeAt(10, outcomeUnknown, 503, 5, 0), finalReadAt(20, "0.1", 5), finalReadAt(30, "0.2", 6)}},
		{"a write that was not applied takes effect", "cas", "nonlinearizable", resultViolated,
			[]Op{first, writeAt(10, outcomeFail, 503, 5, 0), finalReadAt(20, "0.2", 6)}},
		{"no final read", "cas", "unverified", resultUndecided, []Op{first}},

		{"consecutive leases", "lock", "", resultLinearizable, []Op{leaseAt(0, 2, 9, 5), writeAt(3, outcomeFail, 412, 0, 0), leaseAt(4, 9, 12, 7)}},
		{"overlapping leases", "lock", "overlap overlap", resultViolated, []Op{leaseAt(0, 2, 30, 5), leaseAt(4, 6, 8, 7), leaseAt(10, 12, 14, 9)}},
		{"a token falls", "lock", "token", resultViolated, []Op{leaseAt(0, 2, 4, 7), leaseAt(1, 6, 8, 5)}},
		{"a token repeats", "lock", "token nonlinearizable", resultViolated, []Op{leaseAt(0, 2, 4, 7), leaseAt(5, 6, 8, 7)}},
		{"a lease arrives after its end", "lock", "", resultLinearizable, []Op{leaseAt(0, 7, 0, 5), leaseAt(1, 6, 8, 7)}},
	} {
		expectResult(t, c.name, historyOf(c.load, c.ops...), c.kinds, c.result)
	}
}

func TestExhaustedSearchGivesNoResult(t *testing.T) {
	defer func(normal linearizable.Limits) { searchLimits = normal }(searchLimits)
	searchLimits = linearizable.Limits{Steps: 1}
	history := historyOf("cas", writeAt(0, outcomeOK, 204, 0, 5), finalReadAt(10, "0.1", 5))
	if report := expectResult(t, "one step", history, "unverified", resultUndecided); report.Workloads[0].Linearizable.UndecidedKeys != 1 {
		t.Errorf("the report is %+v", report.Workloads[0].Linearizable)
	}
}

func TestViolationSavesItsVisualization(t *testing.T) {
	history := historyOf("cas", writeAt(0, outcomeOK, 204, 0, 5), finalReadAt(10, "<img>", 5))
	report := expectResult(t, "a value that nobody wrote", history, "nonlinearizable", resultViolated)
	if err := report.SaveVisualizations(filepath.Join(t.TempDir(), "missing", "history")); err == nil {
		t.Error("saving into a missing directory has succeeded")
	}
	if err := report.SaveVisualizations(filepath.Join(t.TempDir(), "history")); err != nil {
		t.Fatal(err)
	}
	v := report.Violations[0]
	if page, err := os.ReadFile(v.Visualization); err != nil || !strings.Contains(string(page), "%3Cimg%3E") || !strings.Contains(v.String(), v.Visualization) {
		t.Errorf("%v: the page lacks the escaped value, or the message lacks the page: %v", v, err)
	}
}

func TestOutcomesOfLinearizableWrites(t *testing.T) {
	for want, err := range map[string]error{
		"ok 204 0":      nil,
		"fail 412 7":    &client.ConditionError{Version: 7, Err: &client.StatusError{Status: 412}},
		"fail 412 0":    client.ErrLocked,
		"fail 404 0":    &client.NotFoundError{},
		"fail 503 0":    &client.QuorumError{NotApplied: true},
		"unknown 503 0": &client.IndeterminateError{Err: &client.QuorumError{NotApplied: true}},
		"unknown 0 0":   &client.IndeterminateError{Err: client.ErrUnreachable},
	} {
		var op Op
		if op.setLinearizableOutcome(err); fmt.Sprint(op.Outcome, " ", op.Status, " ", op.Version) != want {
			t.Errorf("%v: got %+v, want %s", err, op, want)
		}
	}
}

func TestLinearizableKeysAreRetired(t *testing.T) {
	pool, rng := newKeyPool(Config{Keys: 1, HotKeys: 1}, findWorkload("cas")), rand.New(rand.NewPCG(1, 2))
	operations := map[string]int{}
	for i := range 700 {
		operations[pool.reserveKey(rng, 1+i%2)] += 1 + i%2
	}
	for key, n := range operations {
		if n > 300 || len(operations) != 4 {
			t.Errorf("%s has %d operations, and there are %d keys", key, n, len(operations))
		}
	}
}
