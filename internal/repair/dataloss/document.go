package dataloss

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"
)

// Cause is the reason why a member lost data. The values are persisted, and appear in the admin
// API.
type Cause string

// The causes of incidents.
const (
	Corruption     Cause = "corruption"
	StoreLost      Cause = "store_lost"
	RolledBack     Cause = "rolled_back"
	Removed        Cause = "removed"
	UncleanStop    Cause = "unclean_stop"    // with --durability os; never reported as data loss by itself
	PropertiesLost Cause = "properties_lost" // no objects are affected
	ReportsLost    Cause = "reports_lost"    // no objects are affected
)

// causeTexts complete a sentence that starts with the member's name.
var causeTexts = map[Cause]string{
	Corruption:     "found corrupt data on its disk",
	StoreLost:      "started with an empty or replaced store",
	RolledBack:     "started from an old copy of its data",
	Removed:        "was force-removed",
	UncleanStop:    "was running with --durability os and was not shut down cleanly",
	PropertiesLost: "started with missing or outdated bucket properties",
	ReportsLost:    "started with missing or outdated data-loss reports",
}

// Incident is an event in which one member lost data. Every field changes in one direction only, so
// two versions of an incident always merge.
type Incident struct {
	ID string `json:"id"`
	Copies
	Cause Cause     `json:"cause"`
	Time  time.Time `json:"time"`

	// NewFiles is true if the incident may have replaced the files of the member's store.
	NewFiles bool `json:"new_files,omitempty"`

	Pending      bool     `json:"pending,omitempty"` // Risk is not known yet, because the node has no ring
	Risk         Risk     `json:"risk,omitzero"`
	Repaired     bool     `json:"repaired,omitempty"`     // all members have been in sync since
	Acknowledged Severity `json:"acknowledged,omitempty"` // the severity that an operator has accepted

	// Keys holds the sorted names of linearizable keys that have lost a write. MoreKeys says that not all names have fit.
	Keys     [][]byte `json:"keys,omitempty"`
	MoreKeys bool     `json:"more_keys,omitempty"`
}

// Unacknowledged reports whether the incident is data loss that no operator has acknowledged.
func (i Incident) Unacknowledged() bool { return i.Risk.Severity > i.Acknowledged }

// isFinished reports whether the incident needs no further action: it has been assessed and
// repaired, and any data loss has been acknowledged.
func (i Incident) isFinished() bool { return i.Repaired && !i.Pending && !i.Unacknowledged() }

// Event describes what happened to the member.
func (i Incident) Event() string { return i.Name + " " + cmp.Or(causeTexts[i.Cause], "lost data") }

// String describes what happened, and which data may be lost.
func (i Incident) String() string { return i.Event() + ", and " + i.Risk.Text }

// merge combines two versions of the same incident. The result does not depend on their order.
func (i Incident) merge(o Incident) Incident {
	if o.Time.Before(i.Time) {
		i.Time = o.Time
	}
	i.Name, i.Cause = min(i.Name, o.Name), min(i.Cause, o.Cause)
	if i.Scope.NVal != o.Scope.NVal {
		i.Scope.NVal = 0 // Neither n_val includes the buckets of the other.
	}
	i.Scope = Scope{
		All: i.Scope.All || o.Scope.All, Hints: i.Scope.Hints || o.Scope.Hints, NVal: i.Scope.NVal,
		Partitions: slices.Compact(slices.Sorted(slices.Values(slices.Concat(i.Scope.Partitions, o.Scope.Partitions)))),
	}
	keys, isCut := mergeKeys(i.Keys, o.Keys)
	i.Keys, i.MoreKeys = keys, i.MoreKeys || o.MoreKeys || isCut
	i.Risk, i.NewFiles = maxRisk(i.Risk, o.Risk), i.NewFiles || o.NewFiles
	i.Pending, i.Repaired, i.Acknowledged = i.Pending && o.Pending, i.Repaired || o.Repaired, max(i.Acknowledged, o.Acknowledged)
	return i
}

// maxRisk returns the more severe risk. Among equally severe risks, every node picks the same one.
func maxRisk(a, b Risk) Risk {
	if cmp.Or(cmp.Compare(a.Severity, b.Severity), cmp.Compare(len(a.Text), len(b.Text)), cmp.Compare(a.Text, b.Text)) < 0 {
		return b
	}
	return a
}

// processStart identifies one start of a member's process.
type processStart struct {
	Count uint64 `json:"count"` // 1 for the first start on a data directory
	Run   uint64 `json:"run"`   // the random run ID of the process
}

// compare orders starts by their sequence number, and then by run ID.
func (s processStart) compare(o processStart) int {
	return cmp.Or(cmp.Compare(s.Count, o.Count), cmp.Compare(s.Run, o.Run))
}

// These limits bound the size of the document. The oldest entries are dropped first.
const (
	maxFinished = 256 // incidents that need no further action
	maxStarts   = 8   // per member
)

// document is the state that members store and exchange. It is immutable once it is shared.
type document struct {
	Incidents map[string]Incident       `json:"incidents"` // by ID
	Starts    map[string][]processStart `json:"starts"`    // by member UUID, oldest first
}

func decodeDocument(data []byte) (d document, err error) {
	if err := json.Unmarshal(data, &d); err != nil {
		return document{}, fmt.Errorf("decode the data-loss reports: %w", err)
	}
	for id, i := range d.Incidents {
		if i.ID != id {
			return document{}, fmt.Errorf("decode the data-loss reports: incident %.80q is listed as %.80q", i.ID, id)
		}
	}
	return document{}.merge(d), nil
}

func (d document) encode() []byte {
	data, err := json.Marshal(d)
	if err != nil {
		panic(err) // the document has only strings, numbers and valid times
	}
	return append(data, '\n')
}

// merge returns a new document with the contents of both, without the oldest entries that exceed
// maxFinished and maxStarts. It is commutative and idempotent.
func (d document) merge(o document) document {
	m := document{Incidents: map[string]Incident{}, Starts: map[string][]processStart{}}
	for _, from := range []document{d, o} {
		for id, i := range from.Incidents {
			known, ok := m.Incidents[id]
			if !ok {
				known = i
			}
			m.Incidents[id] = known.merge(i)
		}
		for member, starts := range from.Starts {
			all := slices.Compact(slices.SortedFunc(slices.Values(slices.Concat(m.Starts[member], starts)), processStart.compare))
			m.Starts[member] = all[max(0, len(all)-maxStarts):]
		}
	}
	finished := m.filterIncidents(Incident.isFinished)
	for _, i := range finished[:max(0, len(finished)-maxFinished)] {
		delete(m.Incidents, i.ID)
	}
	return m
}

// filterIncidents returns the matching incidents, oldest first.
func (d document) filterIncidents(match func(Incident) bool) []Incident {
	list := slices.DeleteFunc(slices.Collect(maps.Values(d.Incidents)), func(i Incident) bool { return !match(i) })
	slices.SortFunc(list, func(a, b Incident) int { return cmp.Or(a.Time.Compare(b.Time), cmp.Compare(a.ID, b.ID)) })
	return list
}

// openIncidents returns the incidents that are not repaired yet, oldest first.
func (d document) openIncidents() []Incident {
	return d.filterIncidents(func(i Incident) bool { return !i.Repaired })
}

// openLosses returns the data lost in all open incidents, except for the incident with the given
// ID.
func (d document) openLosses(except string) (all []Copies) {
	for _, i := range d.openIncidents() {
		if i.ID != except {
			all = append(all, i.Copies)
		}
	}
	return all
}

// lacksStart reports whether the document other lists a process start of the member that is missing
// from d, which proves that d is an old copy.
func (d document) lacksStart(other document, member string) bool {
	return d.firstMissingStart(other, member) >= 0
}

// firstMissingStart returns the index in other of the member's oldest start that d lacks, or -1. If d's list is full, starts
// before its oldest entry do not count, because d may have dropped them.
func (d document) firstMissingStart(other document, member string) int {
	own := d.Starts[member]
	return slices.IndexFunc(other.Starts[member], func(s processStart) bool {
		return !slices.Contains(own, s) && (len(own) < maxStarts || s.compare(own[0]) > 0)
	})
}

// lastRunOfCopy returns the member's last run before the old copy d was made, or 0. d must lack a start that other lists.
func (d document) lastRunOfCopy(other document, member string) (run uint64) {
	missing := other.Starts[member][d.firstMissingStart(other, member)]
	for _, s := range d.Starts[member] {
		if s.Count < missing.Count {
			run = s.Run
		}
	}
	return run
}
