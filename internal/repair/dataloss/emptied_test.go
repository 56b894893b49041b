package dataloss

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyOverlappingLossesOfWholeStoresEmptyAPartition(t *testing.T) {
	const empty Cause = ""

	for name, c := range map[string]struct {
		causes     [3]Cause
		isRepaired bool // the cluster is in sync after the first loss
		want       bool
	}{
		"three stores":        {causes: [3]Cause{empty, empty, empty}, want: true},
		"repaired in between": {causes: [3]Cause{empty, empty, empty}, isRepaired: true},
		"corruption first":    {causes: [3]Cause{Corruption, empty, empty}},
		"corruption last":     {causes: [3]Cause{empty, empty, Corruption}},
		"an old copy":         {causes: [3]Cause{empty, StoreLost, empty}},
	} {
		r := ringOf(t, documentOf(3))
		var last *member
		for i, cause := range c.causes {
			m := newMember(t, r.Members()[i].UUID, r)
			if last != nil {
				m.mergeFrom(last)
			}
			if cause == empty {
				m.ReportEmptyStore("store")
			} else {
				m.ReportStore(cause, "store")
			}
			if i == 0 && c.isRepaired {
				m.finishRepair()
			}
			last = m
		}

		last.finishRepair()
		last.restart(r)
		if last.IsEmptied(0, 3, 0) != c.want || last.HasEmptiedPartitions() != c.want || last.IsEmptied(0, 2, 0) {
			t.Errorf("%s: the emptied partitions are %v", name, last.state.Load().emptied)
		}

		last.acknowledgeAll()
		if last.HasEmptiedPartitions() {
			t.Errorf("%s: the partitions still count as emptied after the acknowledgement", name)
		}
	}
}

func TestPartitionWithASurvivingOwnerIsNotEmptied(t *testing.T) {
	r := ringOf(t, documentOf(4))
	survivor := newMember(t, r.Members()[3].UUID, r)
	for _, lost := range r.Members()[:3] {
		m := newMember(t, lost.UUID, r)
		m.ReportEmptyStore("store")
		survivor.mergeFrom(m)
	}

	if !survivor.HasEmptiedPartitions() {
		t.Fatal("no partition is emptied")
	}
	for p := range uint16(r.Partitions()) {
		if survivor.IsEmptied(p, 3, 0) == r.Owns(3, p, 3) {
			t.Errorf("partition %d has the owners %v, and counts as emptied: %t", p, r.Owners(p, 3), survivor.IsEmptied(p, 3, 0))
		}
	}
}

func TestPartitionIsNotEmptiedOnceALostStoreHasReturned(t *testing.T) {
	for name, c := range map[string]struct {
		steps string // a digit empties that member's store, and a letter brings back the old store of the member a, b or c
		want  bool
	}{
		"after the last loss":             {"012a", false},
		"before the last loss":            {"01a2", false},
		"lost again after its return":     {"01a02", true},
		"lost again after the total loss": {"012a0", true},
		"an old store before any loss":    {"a012", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := ringOf(t, documentOf(3))
			var members []*member
			for _, m := range r.Members() {
				members = append(members, newMember(t, m.UUID, r))
			}

			last := members[0]
			for _, step := range c.steps {
				time.Sleep(time.Second)
				isReturn := step >= 'a'
				m := members[(step-'0')%('a'-'0')]
				m.mergeFrom(last)

				if isReturn {
					m.ReportStore(StoreLost, time.Now().String())
				} else {
					m.ReportEmptyStore(time.Now().String())
				}
				last = m
			}

			if last.IsEmptied(0, 3, 0) != c.want || last.HasEmptiedPartitions() != c.want {
				t.Errorf("%s: the emptied partitions are %v", name, last.state.Load().emptied)
			}
		})
	}
}

func TestPartitionIsNotEmptiedOnceItHasBeenReapedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := ringOf(t, documentOf(1))
		m := newMember(t, r.Members()[0].UUID, r)
		m.ReportEmptyStore("store")

		lostAt := uint64(time.Now().UnixMilli())
		if before, after := m.IsEmptied(0, 3, lostAt), m.IsEmptied(0, 3, lostAt+1); !before || after {
			t.Errorf("the partition counts as emptied: %t after a round before the loss, and %t after a later round", before, after)
		}
	})
}
