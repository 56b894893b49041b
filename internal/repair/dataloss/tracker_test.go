package dataloss

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// member is a Tracker with a simulated disk.
type member struct {
	*Tracker
	t          *testing.T
	name       string
	disk       []byte
	diskErr    error
	inSync     bool
	rolledBack int
}

func newMember(t *testing.T, name string, r *ring.Ring) *member {
	m := &member{t: t, name: name}
	m.restart(r)
	return m
}

func (m *member) restart(r *ring.Ring) {
	var err error
	m.Tracker, err = New(Config{
		Self: m.name, Name: m.name, Run: rand.Uint64(), Logger: slog.New(slog.DiscardHandler),
		Save: func(data []byte) error {
			if m.diskErr == nil {
				m.disk = data
			}
			return m.diskErr
		},
		Buckets:     func() []props.Properties { return []props.Properties{bucket(3)} },
		Publish:     func(context.Context, []byte) {},
		InSync:      func(context.Context) bool { return m.inSync },
		RolledBack:  func() { m.rolledBack++ },
		CompareKeys: func(context.Context, func(string)) bool { return true },
	}, m.disk)
	if err != nil {
		m.t.Fatal(err)
	}
	m.Started()
	if r != nil {
		m.SetRing(r)
	}
}

func (m *member) mergeFrom(from *member) {
	if err := m.Merge(from.state.Load().encoded); err != nil {
		m.t.Fatal(err)
	}
}

func (m *member) finishRepair() {
	m.inSync = true
	m.closeRepaired(m.t.Context())
}

func (m *member) acknowledgeAll() {
	for _, i := range m.Unacknowledged() {
		if err := m.Acknowledge(m.t.Context(), []string{i.ID}); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *member) wantLosses(n int, when string) {
	m.t.Helper()
	if got := m.Unacknowledged(); len(got) != n {
		m.t.Errorf("%s, %s reports %v; want %d reports", when, m.name, got, n)
	}
}

func TestCorruptionIsAcknowledgedOnce(t *testing.T) {
	r, block := ringOf(t, documentOf(1)), Scope{Partitions: []uint16{1}}
	m := newMember(t, "n1", nil)
	m.ReportCorruption("block 1", block)
	m.restart(r)
	m.wantLosses(1, "after a crash before the ring was known")
	m.finishRepair()
	m.wantLosses(1, "in sync")
	m.acknowledgeAll()
	m.ReportCorruption("block of unknown extent", Scope{All: true})
	m.acknowledgeAll()
	m.restart(r)
	m.ReportCorruption("block of unknown extent", Scope{All: true})
	m.ReportCorruption("block 1", block)
	m.wantLosses(0, "when the same blocks are met again")
	m.ReportStore(StoreLost, "store")
	m.acknowledgeAll()
	m.ReportCorruption("block 1", block)
	m.wantLosses(1, "when a block of the next store has the same name")
	if err := m.Acknowledge(t.Context(), []string{m.Unacknowledged()[0].ID, "typo"}); !errors.Is(err, UnknownIDError("typo")) {
		t.Errorf("an unknown ID: %v", err)
	}
	m.wantLosses(1, "after a refused acknowledgement")
}

func TestIncidentsCountUntilTheyAreRepaired(t *testing.T) {
	r := ringOf(t, documentOf(3))
	for name, c := range map[string]struct {
		between func(a, b *member)
		losses  int
	}{
		"repaired in between":   {func(a, b *member) { a.finishRepair(); b.mergeFrom(a) }, 0},
		"not repaired":          {func(a, b *member) { a.closeRepaired(t.Context()); b.mergeFrom(a) }, 1},
		"unknown to each other": {func(a, b *member) {}, 1},
	} {
		a, b := newMember(t, "n1", r), newMember(t, "n2", r)
		a.ReportStore(StoreLost, "store")
		c.between(a, b)
		if risk := b.RemovalRisk(r, []string{"n3"}); (risk.Severity > None) != (len(b.Open()) > 0) {
			t.Errorf("%s: with %d open incidents, a removal has the risk %+v", name, len(b.Open()), risk)
		}
		b.ReportStore(StoreLost, "store")
		b.mergeFrom(a)
		a.mergeFrom(b)
		a.wantLosses(c.losses, name)
	}
}

func TestUncleanStopIsNoLossByItself(t *testing.T) {
	m := newMember(t, "n1", ringOf(t, documentOf(1)))
	m.ReportStore(UncleanStop, "store")
	m.wantLosses(0, "after a crash with durability os")
}

func TestAssessmentWaitsForCurrentRing(t *testing.T) {
	current := documentOf(3)
	current.Version, current.Parent = 5, current.Hash()
	m := newMember(t, "n1", ringOf(t, documentOf(1)))
	m.AwaitRing(5)
	m.ReportStore(RolledBack, "store")
	m.SetRing(ringOf(t, documentOf(1)))
	m.SetRing(ringOf(t, current))
	m.wantLosses(0, "with two current replicas")
}

func TestRollbackIsDetected(t *testing.T) {
	r := ringOf(t, documentOf(3))
	a, b := newMember(t, "n1", r), newMember(t, "n2", r)
	b.mergeFrom(a)
	for range 2 * maxStarts {
		a.restart(r)
	}
	if a.mergeFrom(b); a.rolledBack != 0 {
		t.Error("a start that was dropped from the list counts as a rollback")
	}
	snapshot := a.disk
	a.restart(r)
	b.mergeFrom(a)
	a.disk = snapshot
	for range 3 {
		a.restart(r)
	}
	b.mergeFrom(a)
	a.mergeFrom(b)
	if a.mergeFrom(b); a.rolledBack != 1 || b.rolledBack != 0 {
		t.Errorf("the old copy has seen %d rollbacks and the other member %d", a.rolledBack, b.rolledBack)
	}
}

func TestReportSurvivesAFailedSave(t *testing.T) {
	r := ringOf(t, documentOf(1))
	m := newMember(t, "n1", r)
	m.diskErr = errors.New("disk full")
	m.ReportCorruption("block", Scope{All: true})
	m.wantLosses(1, "while the disk is full")
	m.diskErr = nil
	m.closeRepaired(t.Context())
	m.restart(r)
	m.wantLosses(1, "after a restart")
}

func TestDocumentIsBounded(t *testing.T) {
	longtest.Heavy(t)
	m := newMember(t, "n1", ringOf(t, documentOf(1)))
	for i := range 3 * maxUnfinished {
		m.ReportCorruption(fmt.Sprint("block ", i), Scope{Partitions: []uint16{1}})
	}
	m.wantLosses(maxUnfinished+1, "after many corrupt blocks")
	for i := range maxFinished + 10 {
		m.finishRepair()
		m.acknowledgeAll()
		m.ReportCorruption(fmt.Sprint("key ", i), Scope{Partitions: []uint16{1}})
	}
	if n := len(m.state.Load().Incidents); n != maxFinished+1 {
		t.Errorf("the document has %d incidents", n)
	}
}

// After any sequence of events, the members have the same document once they have all merged each
// other's.
func TestMembersConverge(t *testing.T) {
	removed, err := documentOf(4).GiveUp("n4")
	before, after := ringOf(t, documentOf(4)), ringOf(t, removed, err)
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 0))
		members := []*member{newMember(t, "n1", before), newMember(t, "n2", before), newMember(t, "n3", before)}
		for range 30 {
			m := members[rng.IntN(3)]
			[]func(){
				func() {
					m.ReportCorruption(fmt.Sprint(rng.IntN(3)), Scope{Partitions: []uint16{uint16(rng.IntN(3))}})
				},
				func() { m.mergeFrom(members[rng.IntN(3)]) }, func() { m.SetRing(after) }, func() { m.restart(before) },
				func() { m.Forced([]string{"n4"}) }, m.finishRepair, m.acknowledgeAll,
			}[rng.IntN(7)]()
		}
		for i := range 9 {
			members[(i+1)%3].mergeFrom(members[i%3])
		}
		if a, b, c := members[0].disk, members[1].disk, members[2].disk; !bytes.Equal(a, b) || !bytes.Equal(b, c) {
			t.Fatalf("seed %d:\n%s%s%s", seed, a, b, c)
		}
	}
}

// A document comes from the disk or from a peer, and must never crash the node.
func FuzzMerge(f *testing.F) {
	f.Add([]byte(`{"incidents":{"a":{"id":"a","member":"n1","scope":{"partitions":[9,1]},"pending":true}},"starts":{"n1":[{"count":1}]}}`))
	f.Add([]byte(`{"incidents":{"a":{"id":"b","time":"9999-12-31T23:59:59-23:00"}},"starts":{"n1":null}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		m := newMember(t, "n1", ringOf(t, documentOf(3)))
		if m.Merge(data) != nil {
			return
		}
		digest := m.Digest()
		if err := m.Merge(m.disk); err != nil || m.Digest() != digest {
			t.Errorf("merging the local document changes it: %v", err)
		}
	})
}

// A member that crashes repeatedly while another member is down reaches its limit of incidents.
func TestUncleanStopsDoNotHideALoss(t *testing.T) {
	m := newMember(t, "n1", ringOf(t, documentOf(1)))
	for i := range maxUnfinished + 1 {
		m.ReportStore(UncleanStop, fmt.Sprint("store ", i))
	}
	m.wantLosses(0, "after unclean stops")
	m.ReportStore(StoreLost, "last store")
	m.wantLosses(1, "after the loss of the store")
}

// Every scrub finds the same corrupt records, because a single node cannot repair them.
func TestKnownCorruptionIsNotReportedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		records int
		between func(m *member)
	}{
		"after an overflow":     {maxUnfinished + 5, func(*member) {}},
		"after an unclean stop": {1, func(m *member) { m.ReportStore(UncleanStop, fmt.Sprint(rand.Uint64())) }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMember(t, "n1", ringOf(t, documentOf(1)))
				// The second scrub reports the records that the first one could not list one by one.
				for range 3 {
					time.Sleep(time.Second) // incidents are ordered by time
					m.finishRepair()
					m.acknowledgeAll()
					c.between(m)
					for i := range c.records {
						m.ReportCorruption(fmt.Sprint("key ", i), Scope{Partitions: []uint16{1}})
					}
				}
				m.wantLosses(0, "after the third scrub")
			})
		})
	}
}

// Merge does not decode a document that equals the local one, but it merges any other document.
func TestMergeSkipsOnlyEqualDocument(t *testing.T) {
	r := ringOf(t, documentOf(1))
	m, other := newMember(t, "n1", r), newMember(t, "n2", r)
	m.mergeFrom(other)
	other.mergeFrom(m)
	if allocations := testing.AllocsPerRun(10, func() { m.mergeFrom(other) }); allocations != 0 {
		t.Errorf("merging an equal document takes %v allocations, want none", allocations)
	}
	m.ReportCorruption("block 1", Scope{Partitions: []uint16{1}})
	other.mergeFrom(m)
	other.wantLosses(1, "after merging a document with a new incident")
}
