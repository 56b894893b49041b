package dataloss

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

func (m *member) useBucket(b props.Properties) {
	m.cfg.Buckets = func() []props.Properties { return []props.Properties{b} }
}

func TestForceAcknowledgesOnlyAPossibleLossOfTheNamedRemoval(t *testing.T) {
	oneCopy := bucket(3, func(b *props.Properties) { b.W = 1 })
	d := documentOf(3)
	before := ringOf(t, d)
	d.Members[2].Dead = true
	for name, c := range map[string]struct {
		bucket props.Properties
		forced string
		losses int
	}{
		"a possible loss": {oneCopy, "n3", 0},
		"another member":  {oneCopy, "n2", 1},
		"a certain loss":  {bucket(1), "n3", 1},
	} {
		m := newMember(t, "n1", before)
		m.useBucket(c.bucket)
		m.SetRing(ringOf(t, d))
		m.wantLosses(1, "after the removal")

		m.Forced([]string{c.forced})
		m.SetRing(ringOf(t, d))
		m.wantLosses(c.losses, "after --force for "+name)
		if len(m.Losses()) != 1 {
			t.Errorf("%s: the recorded losses are %v", name, m.Losses())
		}
	}

	m := newMember(t, "n1", before)
	m.ReportStaleVotes()
	m.Forced([]string{"n1"})
	m.wantLosses(1, "after --force for a member with another incident")
}

func TestRemovalOfAJoiningMemberIsAnIncidentOnceItServesReads(t *testing.T) {
	for stage, want := range map[ring.Stage]int{ring.StageCopying: 0, ring.StageSwitching: 1} {
		d := documentOf(4)
		d.Stage = stage
		d.Members[3].Status, d.Members[3].Dead = ring.StatusJoining, true
		if m := newMember(t, "n1", ringOf(t, d)); len(m.Open()) != want || len(m.Losses()) != 0 {
			t.Errorf("%s: the open incidents are %v, want %d without data loss", stage, m.Open(), want)
		}
	}
}

func TestCorruptionIsAssessedAgainWhenItsScopeGrows(t *testing.T) {
	r := ringOf(t, documentOf(5))
	for _, scope := range []Scope{{All: true}, {Hints: true}, {Partitions: []uint16{0}}} {
		m := newMember(t, r.Members()[r.Preference(0)[0]].Name, r)
		m.useBucket(bucket(1))
		m.ReportCorruption("block", Scope{})
		m.wantLosses(0, "with an empty scope")
		m.ReportCorruption("block", scope)
		m.wantLosses(1, fmt.Sprintf("with the scope %+v", scope))
	}
}

func TestIncidentStaysOpenUntilItIsAssessedAndAllMembersAreInSyncAfterIt(t *testing.T) {
	m := newMember(t, "n1", nil)
	m.ReportStore(StoreLost, "first")
	m.ReportStore(StoreLost, "first")
	m.finishRepair()
	if len(m.Open()) != 1 {
		t.Fatal("an incident was closed before its assessment")
	}
	m.SetRing(ringOf(t, documentOf(1)))
	m.wantLosses(1, "once the ring is known")

	digest := m.OpenDigest()
	m.cfg.InSync = func(context.Context) bool {
		m.ReportCorruption("second", Scope{All: true})
		return true
	}
	m.closeRepaired(t.Context())
	if open := m.Open(); len(open) != 1 || open[0].Cause != Corruption || m.OpenDigest() == digest {
		t.Errorf("the open incidents are %v, want only the second one, and a new digest", open)
	}
}

func TestLostMetadataIsReportedAndNeedsNoRepair(t *testing.T) {
	m := newMember(t, "n1", nil)
	m.ReportMetadata(PropertiesLost)
	m.wantLosses(1, "after the report")
	if len(m.Open()) != 0 {
		t.Errorf("the open incidents are %v", m.Open())
	}
}

func TestRollbackIsReportedBeforeTheMergeAndAssessedAfterIt(t *testing.T) {
	r := ringOf(t, documentOf(3))
	for isRepaired, losses := range map[bool]int{true: 0, false: 1} {
		a, b := newMember(t, "n1", r), newMember(t, "n2", r)
		b.ReportStore(StoreLost, "store")
		a.mergeFrom(b)
		oldCopy, lastRun := a.disk, a.cfg.Run
		a.restart(r)
		b.mergeFrom(a)
		if isRepaired {
			b.finishRepair()
		}

		a.disk = oldCopy
		a.restart(r)
		digest := a.Digest()
		var reportedRun uint64
		a.cfg.RolledBackTo = func(run uint64) { reportedRun = run }
		a.cfg.RolledBack = func() {
			if a.Digest() != digest {
				t.Error("a crash at this point would hide the rollback")
			}
			a.ReportStore(RolledBack, "store")
		}
		a.mergeFrom(b)
		a.wantLosses(losses, fmt.Sprint("with repaired=", isRepaired))
		if reportedRun != lastRun {
			t.Errorf("the last run of the copy is reported as %d, want %d", reportedRun, lastRun)
		}
	}
}

func TestCopyFromBeforeTheFirstStartIsARollback(t *testing.T) {
	own := document{Starts: map[string][]processStart{"n1": {{Count: 1, Run: 9}}}}
	other := document{Starts: map[string][]processStart{"n1": {{Count: 1, Run: 2}}}}
	if !own.lacksStart(other, "n1") {
		t.Error("the missing start is not noticed")
	}
}

func TestMergeOfAnIncidentForgetsNothingInEitherOrder(t *testing.T) {
	early := Incident{Copies: Copies{Scope: Scope{NVal: 3}}, Time: time.UnixMilli(2), Pending: true}
	late := Incident{
		Copies: Copies{Scope: Scope{All: true, Hints: true, Partitions: []uint16{1}, NVal: 2}}, Time: time.UnixMilli(1),
		NewFiles: true, Risk: Risk{Certain, "text"}, Repaired: true, Acknowledged: Possible, Keys: [][]byte{{1}}, MoreKeys: true,
	}
	want := late
	want.Scope.NVal = 0
	for _, got := range []Incident{early.merge(late), late.merge(early)} {
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got %#v, want %#v", got, want)
		}
	}
}

func TestFullDocumentDropsOnlyTheOldestFinishedIncident(t *testing.T) {
	d := document{Incidents: map[string]Incident{
		"open":           {ID: "open"},
		"pending":        {ID: "pending", Repaired: true, Pending: true},
		"unacknowledged": {ID: "unacknowledged", Repaired: true, Risk: Risk{Severity: Certain}, Acknowledged: Possible},
	}}
	for i := range int64(maxFinished + 1) {
		id := fmt.Sprint(i)
		d.Incidents[id] = Incident{ID: id, Repaired: true, Time: time.UnixMilli(i)}
	}

	merged := document{}.merge(d)
	for id := range d.Incidents {
		if _, isKept := merged.Incidents[id]; isKept != (id != "0") {
			t.Errorf("incident %s is kept: %t", id, isKept)
		}
	}
}

func TestUnreadableDocumentIsNotTakenForAnEmptyOne(t *testing.T) {
	for _, data := range []string{"{", `{"incidents": {"a": {"id": "b"}}}`} {
		m := newMember(t, "n1", nil)
		if _, err := New(m.cfg, []byte(data)); err == nil || m.Merge([]byte(data)) == nil {
			t.Errorf("%s is accepted", data)
		}
	}
}

func TestFailedSaveIsReportedAndRetriedUntilItSucceeds(t *testing.T) {
	a, b := newMember(t, "n1", nil), newMember(t, "n2", nil)
	b.ReportMetadata(ReportsLost)
	a.diskErr = errors.New("disk full")
	b.diskErr = a.diskErr
	if a.Merge(b.disk) == nil || b.Acknowledge(t.Context(), []string{b.Losses()[0].ID}) == nil {
		t.Error("a merge or an acknowledgement succeeds although it was not saved")
	}

	a.closeRepaired(t.Context())
	a.diskErr = nil
	a.closeRepaired(t.Context())
	a.restart(nil)
	a.wantLosses(1, "after a restart")
}

func TestEachRollbackIsComparedPublishedAndClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := ringOf(t, documentOf(3))
		a, b := newMember(t, "n1", r), newMember(t, "n2", r)
		a.cfg.Publish = func(context.Context, []byte) { b.mergeFrom(a) }
		a.cfg.InSync = func(context.Context) bool { return len(a.Uncompared()) == 0 }
		a.cfg.CompareKeys = func(_ context.Context, report func(string)) bool {
			a.ReportStore(RolledBack, "during the first comparison")
			report("key")
			return true
		}
		a.ReportStore(RolledBack, "first")

		ctx, cancel := context.WithTimeout(t.Context(), 10*checkInterval)
		defer cancel()
		a.Run(ctx)
		b.wantLosses(2, "after a conflict in each of two comparisons")
		if len(b.Open()) > 0 || len(b.Uncompared()) > 0 {
			t.Errorf("%v are open, and %v need a comparison", b.Open(), b.Uncompared())
		}

		a.acknowledgeAll()
		b.wantLosses(0, "after the acknowledgement")
	})
}

func TestConflictDoesNotCloseItsRollback(t *testing.T) {
	m := newMember(t, "n1", nil)
	m.ReportStaleVotes()
	m.reportConflict(m.Open()[0], "key")
	if len(m.Uncompared()) != 1 {
		t.Error("the other keys would not be compared after a restart")
	}
}

// Members that disagreed on the digest would never be in sync.
func TestOpenDigestDoesNotDependOnTheOrderOfReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		digestOf := func(names ...string) uint64 {
			m := newMember(t, "n1", nil)
			for _, name := range names {
				time.Sleep(time.Second)
				m.ReportStore(StoreLost, name)
			}
			return m.OpenDigest()
		}
		if digestOf("a", "b") != digestOf("b", "a") {
			t.Error("the digests differ")
		}
	})
}

func TestOnlyTheNodesOwnNewStoreMakesKnownCorruptionNew(t *testing.T) {
	a, b := newMember(t, "n1", nil), newMember(t, "n2", nil)
	a.ReportCorruption("block", Scope{All: true})
	b.ReportStore(StoreLost, "store")
	a.mergeFrom(b)
	a.ReportCorruption("block", Scope{All: true})
	if len(a.Open()) != 2 {
		t.Errorf("the open incidents are %v, want one of each member", a.Open())
	}
}

// The report would otherwise join an overflow incident that may have been acknowledged.
func TestFinishedIncidentsAndThoseOfOthersCauseNoOverflow(t *testing.T) {
	m, d := newMember(t, "n1", nil), document{Incidents: map[string]Incident{}}
	for i := range maxUnfinished {
		d.Incidents[fmt.Sprint("own", i)] = Incident{Copies: Copies{Member: "n1"}, Repaired: true}
		d.Incidents[fmt.Sprint("other", i)] = Incident{Copies: Copies{Member: "n2"}}
	}
	m.addIncident(d, Corruption, "block", Scope{Hints: true}, false)
	if overflows := d.filterIncidents(func(i Incident) bool { return i.Scope.All }); len(overflows) > 0 {
		t.Errorf("the report was recorded as %v", overflows)
	}
}
