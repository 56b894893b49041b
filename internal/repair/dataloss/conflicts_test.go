package dataloss

import (
	"context"
	"fmt"
	"strings"
	"testing"
)

func TestKeysAreComparedOncePerProcessAfterRollback(t *testing.T) {
	for name, c := range map[string]struct {
		report func(*member)
		isDue  bool
	}{
		"rollback":        {func(m *member) { m.ReportStore(RolledBack, "x") }, true},
		"stale votes":     {func(m *member) { m.ReportStaleVotes() }, true},
		"restored memory": {func(m *member) { m.ReportStore(Corruption, "x") }, true},
		"corrupt record":  {func(m *member) { m.ReportCorruption("x", Scope{Partitions: []uint16{1}}) }, false},
		"unclean stop":    {func(m *member) { m.ReportStore(UncleanStop, "x") }, false},
		"empty store":     {func(m *member) { m.ReportStore(StoreLost, "x") }, false},
	} {
		a, b := newMember(t, "a", nil), newMember(t, "b", nil)
		c.report(a)
		b.mergeFrom(a)
		want := func(when string, isDue bool) {
			if due := b.Uncompared(); len(due) > 0 != isDue {
				t.Errorf("%s: %s, the uncompared incidents are %v", name, when, due)
			}
		}
		want("at first", c.isDue)
		b.compareKeys(t.Context())
		want("after a comparison", false)
		b.restart(nil)
		b.cfg.CompareKeys = func(context.Context, func(string)) bool { return false }
		b.compareKeys(t.Context())
		want("after a restart and an interrupted comparison", c.isDue)
	}
}

func TestConflictsShareOneReportUntilItIsAcknowledged(t *testing.T) {
	a, b := newMember(t, "a", nil), newMember(t, "b", nil)
	a.ReportStore(RolledBack, "x")
	b.mergeFrom(a)
	cause := a.Uncompared()[0]
	report := func(want string) Incident {
		t.Helper()
		reports := a.Unacknowledged()
		if len(reports) != 1 || !strings.HasPrefix(fmt.Sprintf("%s", reports[0].Keys), want) {
			t.Fatalf("the reports are %+v, want one with the keys %s", reports, want)
		}
		return reports[0]
	}
	a.reportConflict(cause, "y")
	b.reportConflict(cause, "y")
	b.reportConflict(cause, "x")
	a.mergeFrom(b)
	if err := a.Acknowledge(t.Context(), []string{report("[x y]").ID}); err != nil {
		t.Fatal(err)
	}
	a.reportConflict(cause, "z")
	if report("[z]").MoreKeys {
		t.Error("a complete list claims to be incomplete")
	}
	for i := range 20 {
		a.reportConflict(cause, fmt.Sprintf("%04000d", i))
	}
	if got := report("[0000"); !got.MoreKeys || len(got.Keys) != maxKeyBytes/4000 {
		t.Errorf("the report has %d long keys, and MoreKeys is %t", len(got.Keys), got.MoreKeys)
	}
}
