package dataloss

import "testing"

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
		if last.IsEmptied(0, 3) != c.want || last.HasEmptiedPartitions() != c.want || last.IsEmptied(0, 2) {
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
		if survivor.IsEmptied(p, 3) == r.Owns(3, p, 3) {
			t.Errorf("partition %d has the owners %v, and counts as emptied: %t", p, r.Owners(p, 3), survivor.IsEmptied(p, 3))
		}
	}
}
