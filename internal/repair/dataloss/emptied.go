package dataloss

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// A partition is emptied if all its owners have lost their whole stores, or were force-removed, before the cluster was in
// sync again. A restore treats such a partition like one in a new cluster until the report is acknowledged, or until
// any member starts with an old store.
//
// An incident does not show whether its store was empty or only old, and repaired incidents no longer show whether they
// overlapped. Both facts are therefore recorded as finished incidents without a member, which no report lists. The ID of such
// a record is that of the incident that it describes, with a suffix.
const (
	emptyStoreSuffix = "/empty"
	emptiedSuffix    = "/emptied/" // followed by an n_val
)

// ReportEmptyStore is like [Tracker.ReportStore] for a store that is missing or empty.
func (t *Tracker) ReportEmptyStore(name string) {
	t.updateAndPublish(func(d document) {
		i := t.addIncident(d, StoreLost, name, Scope{All: true}, true)
		d.addRecord(i, emptyStoreSuffix, Scope{})
	})
}

func (d document) addRecord(about Incident, suffix string, scope Scope) {
	id := about.ID + suffix
	d.Incidents[id] = Incident{ID: id, Copies: Copies{Scope: scope}, Cause: about.Cause, Time: about.Time, Repaired: true}
}

// recordEmptied adds to d the partitions that the open incidents have emptied, given the assessed incident report.
func (d document) recordEmptied(report Incident, r *ring.Ring, buckets func() []props.Properties) {
	if report.Risk.Severity != Certain || !d.losesStore(report) {
		return
	}

	var earlier []Copies
	for _, i := range d.openIncidents() {
		if d.losesStore(i) && i.ID != report.ID {
			earlier = append(earlier, i.Copies)
		}
	}
	a := newAssessment(r, earlier, []Copies{report.Copies})

	assessed := map[int]bool{}
	for _, b := range buckets() {
		if assessed[b.NVal] {
			continue
		}
		assessed[b.NVal] = true

		if partitions := a.emptiedPartitions(b.NVal); len(partitions) > 0 {
			d.addRecord(report, emptiedSuffix+strconv.Itoa(b.NVal), Scope{Partitions: partitions, NVal: b.NVal})
		}
	}
}

// losesStore reports whether nothing remains of the member's store. Corruption and old copies leave most records in place.
func (d document) losesStore(i Incident) bool {
	hasReturned := slices.ContainsFunc(d.oldStoresSince(i.Time), func(old Incident) bool { return old.Member == i.Member })
	return d.wasEmpty(i) && !hasReturned || i.Cause == Removed
}

func (d document) wasEmpty(i Incident) bool {
	_, hasRecord := d.Incidents[i.ID+emptyStoreSuffix]
	return hasRecord
}

// oldStoresSince returns the incidents in which a member has started with another store that was not empty. Such a store may
// be the lost one, in which a missing key is a deleted key.
func (d document) oldStoresSince(t time.Time) []Incident {
	return d.filterIncidents(func(i Incident) bool { return i.NewFiles && !d.wasEmpty(i) && !i.Time.Before(t) })
}

func (a *assessment) emptiedPartitions(nVal int) (partitions []uint16) {
	for p := range a.ring.Partitions() {
		owners := previousOwners(a.ring, uint16(p), nVal)
		if severity, _ := a.assessPartition(uint16(p), owners, writeQuorum{nVal: nVal}); severity == Certain {
			partitions = append(partitions, uint16(p))
		}
	}
	return partitions
}

// emptiedRecords returns the records of emptied partitions that still apply.
func (d document) emptiedRecords() []Incident {
	return d.filterIncidents(func(i Incident) bool {
		reportID, _, isRecord := strings.Cut(i.ID, emptiedSuffix)
		return isRecord && d.Incidents[reportID].Unacknowledged() && len(d.oldStoresSince(i.Time)) == 0
	})
}

// IsEmptied reports whether an unacknowledged report says that all replicas of a partition and an n_val were lost, and
// nothing that was deleted after that loss has been reaped. reapEpoch is the partition's, and is a time in Unix milliseconds.
// Only members of the PreviousRelease reap while there is such a report.
func (t *Tracker) IsEmptied(partition uint16, nVal int, reapEpoch uint64) bool {
	return slices.ContainsFunc(t.state.Load().emptied, func(record Incident) bool {
		hasReapedSince := int64(reapEpoch) > record.Time.UnixMilli()
		return record.Scope.NVal == nVal && slices.Contains(record.Scope.Partitions, partition) && !hasReapedSince
	})
}

// HasEmptiedPartitions reports whether [Tracker.IsEmptied] may hold for any partition.
func (t *Tracker) HasEmptiedPartitions() bool { return len(t.state.Load().emptied) > 0 }
