package check

import (
	"context"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

// testReceipts gives short names to receipts for N=3.
var testReceipts = map[string]string{
	"1":        "primaries=1 fallbacks=0 n=3 ring=1",
	"2":        "primaries=2 fallbacks=0 n=3 ring=1 zones=a:2",
	"3":        "primaries=3 fallbacks=0 n=3 ring=1",
	"fallback": "primaries=1 fallbacks=1 n=3 ring=1",
	"moved":    "primaries=2 fallbacks=0 n=3 ring=2",
}

// verifyWithQuorums verifies a history in the notation of parseHistory, with semicolons between its
// lines. In place of its level, an operation has the name of a receipt, which "+delete", "+404" and
// "+warning" may follow.
func verifyWithQuorums(t *testing.T, load string, quorums *Quorums, text string) (*Report, error) {
	t.Helper()
	history := parseHistory(t, load, strings.ReplaceAll(text, ";", "\n"))

	return Verify(func(yield func(Op, error) bool) {
		for op, err := range history {
			if op.Run != nil {
				op.Run.Quorums = quorums
			}

			receipt, marks, _ := strings.Cut(op.Level, "+")
			op.Receipt = testReceipts[receipt]
			op.Delete = strings.Contains(marks, "delete")
			if strings.Contains(marks, "404") {
				op.Status = 404
			}
			if strings.Contains(marks, "warning") {
				op.Warning = "Some owners are missing."
			}
			if !yield(op, err) {
				return
			}
		}
	})
}

func listKinds(report *Report, load string) string {
	var kinds []string
	for _, v := range report.Violations {
		if v.Workload == load {
			kinds = append(kinds, v.Kind)
		}
	}
	return strings.Join(kinds, " ")
}

func TestTrialJudgement(t *testing.T) {
	put, deletion := QuorumsReport{JudgedPuts: 1}, QuorumsReport{JudgedDeletes: 1}
	exempt := QuorumsReport{Exempt: 1, ExemptStale: 1}

	for _, test := range []struct {
		name         string
		w            int
		second, read string
		kinds        string
		counts       QuorumsReport
	}{
		{"fresh put", 2, "2", "2 1.2", "", put},
		{"fresh delete", 2, "2+delete", "2", "", deletion},
		{"old value", 2, "2", "2 1.1", "stale", put},
		{"no value", 2, "2", "2", "stale", put},
		{"siblings", 2, "2", "2 1.1 1.2", "stale", put},
		{"delete with too few owners", 2, "1+delete", "2 1.1", "stale", deletion},
		{"delete that finds nothing", 2, "2+delete+404", "2", "stale", deletion},
		{"fallback in the write", 2, "fallback", "2 1.1", "unverified", exempt},
		{"fallback in the read", 2, "2", "fallback 1.1", "unverified", exempt},
		{"warning", 3, "2+delete+warning", "2 1.1", "unverified", exempt},
		{"ring change", 2, "2", "moved 1.1", "unverified", exempt},
		{"unknown write", 2, "2 ?", "2 1.1", "unverified", QuorumsReport{}},
		{"failed read", 2, "2", "2 ?", "unverified", QuorumsReport{}},
		{"no promise", 1, "1", "2 1.1", "", exempt},
		{"unwritten value", 1, "1", "2 9.9", "unwritten", exempt},
		{"altered value", 2, "2", "2 1.2/tag/other", "altered", put},
	} {
		history := "w 1.1 0-1 2; w 1.2 2-3 " + test.second + "; r 1.3 4-5 " + test.read
		report, err := verifyWithQuorums(t, quorumsWorkload, &Quorums{N: 3, R: 2, W: test.w}, history)
		if err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}

		counts := *report.workloadReport(quorumsWorkload).Quorums
		if kinds := listKinds(report, quorumsWorkload); kinds != test.kinds || counts != test.counts {
			t.Errorf("%s: got %q and %+v, want %q and %+v", test.name, kinds, counts, test.kinds, test.counts)
		}
	}
}

func TestTrialsNeedTheirQuorums(t *testing.T) {
	_, err := verifyWithQuorums(t, quorumsWorkload, nil, "w 1.1 0-1 2; w 1.2 2-3 2; r 1.3 4-5 2")
	if err == nil || !strings.Contains(err.Error(), "lacks N, R and W") {
		t.Errorf("got the error %v", err)
	}
}

// The other workloads judge a read by its receipt, but not in the histories of earlier releases.
func TestReadsThatShareAnOwner(t *testing.T) {
	quorums := &Quorums{N: 3, R: 2, W: 2}
	for _, test := range []struct {
		quorums     *Quorums
		write, read string
		kinds       string
	}{
		{quorums, "0-1 2", "2", "stale"},
		{quorums, "0-1 3", "1", "stale"},
		{quorums, "0-1 2", "1", ""},
		{quorums, "0-1 2", "fallback", ""},
		{quorums, "0-1 2", "moved", ""},
		{quorums, "0-3 2", "2", ""},
		{quorums, "0-1 2 ?", "2", ""},
		{nil, "0-1 2", "2", ""},
	} {
		for load, final := range map[string]string{"register": "1.1", "typed-counter": "value=1"} {
			history := "w 1.1 " + test.write + "; r 2.1 2-4 " + test.read + "; r -1.1 8-9 final=1 " + final
			report, err := verifyWithQuorums(t, load, test.quorums, history)
			if err != nil {
				t.Fatal(err)
			}
			if isStale := report.Kinds["stale"] > 0; isStale != (test.kinds == "stale") {
				t.Errorf("%s: %s: got %v, want %q", load, history, report.Violations, test.kinds)
			}
		}
	}
}

func TestQuorumProperties(t *testing.T) {
	for _, test := range []struct {
		cfg  Config
		load string
		want map[string]any
	}{
		{Config{}, "sets", nil},
		{Config{N: 5}, "cas", nil},
		{Config{N: 5, R: "2"}, "typed-set", map[string]any{"n_val": 5.0, "r": 2.0, "w": "quorum"}},
		{Config{R: "one", W: "all"}, quorumsWorkload, map[string]any{"r": 1.0, "w": "all"}},
	} {
		if got := test.cfg.quorumProperties(findWorkload(test.load)); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s with %+v: got %v, want %v", test.load, test.cfg, got, test.want)
		}
	}
}

// impatientStore stands for a cluster that gives up on an owner for some time. It then acknowledges
// each delete with a warning, and keeps returning the value.
type impatientStore struct {
	mu        *sync.Mutex
	values    map[client.Key]client.Value
	warn      func(string)
	recoverAt time.Time
	isCutOff  bool // until recoverAt, a read of all owners fails
}

func (s impatientStore) Put(_ context.Context, key client.Key, v client.Value, _ client.PutOptions) (*client.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.values[key] = v
	return &client.Object{Context: "context"}, nil
}

func (s impatientStore) Delete(_ context.Context, key client.Key, _ client.DeleteOptions) (client.Receipt, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if time.Now().Before(s.recoverAt) {
		s.warn("Some owners are missing.")
	} else {
		delete(s.values, key)
	}
	return client.Receipt{}, nil
}

func (s impatientStore) Get(_ context.Context, key client.Key, opts client.GetOptions) (*client.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	v, exists := s.values[key]
	switch {
	case s.isCutOff && opts.PR == "all" && time.Now().Before(s.recoverAt):
		return nil, &client.QuorumError{Message: "PR-value unsatisfied: 2/3"}
	case !exists:
		return nil, &client.NotFoundError{Key: key}
	}
	return &client.Object{Values: []client.Value{v}}, nil
}

func (impatientStore) Close() {}

func TestRepeatsTellFailuresFromImpatience(t *testing.T) {
	for _, test := range []struct {
		name     string
		lasts    time.Duration
		isCutOff bool
		kinds    string
	}{
		{"a healthy owner is always ignored", time.Hour, false, "stale"},
		{"the nodes need time to measure a link", 15 * time.Second, false, ""},
		{"an owner is unreachable", time.Hour, true, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			cfg := simConfig(t, 1)
			cfg.Workloads = []string{quorumsWorkload}
			r, err := New(cfg)
			if err != nil {
				t.Fatal(err)
			}

			s := impatientStore{mu: new(sync.Mutex), values: map[client.Key]client.Value{}, isCutOff: test.isCutOff}
			s.recoverAt = time.Now().Add(test.lasts)
			r.clients = nil
			r.info.Quorums = &Quorums{N: 3, R: 1, W: 3}
			r.openTrialStore = func(_ string, warn func(string)) (trialStore, error) {
				s.warn = warn
				return s, nil
			}

			report, _, err := r.recordAndVerify(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			counts := report.workloadReport(quorumsWorkload).Quorums
			if kinds := listKinds(report, quorumsWorkload); kinds != test.kinds || counts.ExemptStale == 0 {
				t.Errorf("%s: got %q and %+v, want %q and some stale reads", test.name, kinds, counts, test.kinds)
			}
		})
	}
}
