package check

import "slices"

// Report is the result of verifying a history.
type Report struct {
	Info      Info              `json:"run"`
	Clean     bool              `json:"clean"`
	Workloads []*WorkloadReport `json:"workloads"`
	// Violations lists the first 10,000 violations, and Count is their total number.
	Violations []Violation    `json:"violations"`
	Count      int            `json:"violation_count"`
	Kinds      map[string]int `json:"violation_kinds"`
	Faults     int            `json:"faults"`

	visualizations []visualization
}

// WorkloadReport is the part of a report that covers one workload.
type WorkloadReport struct {
	Name string `json:"name"`
	Counts
	Keys          int  `json:"keys"`
	Violations    int  `json:"violations"`
	LastWriteWins bool `json:"last_write_wins,omitempty"`
	// Lost is the number of acknowledged writes that are missing from a last-write-wins bucket. In
	// other workloads, each lost write is a violation instead.
	Lost int `json:"lost,omitempty"`
	Sum  int `json:"sum,omitempty"` // sum of all counters in the final state
	// Typed is set for a workload on a data type.
	Typed *TypedReport `json:"typed,omitempty"`
	// Linearizable is set for a workload on linearizable keys.
	Linearizable *LinearizableReport `json:"linearizable,omitempty"`
	// Feed is set for the workload feed.
	Feed *FeedReport `json:"feed,omitempty"`
	// Quorums is set for the workload quorums.
	Quorums *QuorumsReport `json:"quorums,omitempty"`
}

// Counts holds the number of reads and writes, by outcome.
type Counts struct {
	Operations   int `json:"operations"`
	OK           int `json:"ok"`
	Unknown      int `json:"unknown"`
	Failed       int `json:"failed"`
	Writes       int `json:"writes"`
	Acknowledged int `json:"acknowledged"` // writes with a 2xx response
}

// add counts op if it is a read or a write.
func (c *Counts) add(op *Op) {
	if op.Type != typeRead && op.Type != typeWrite {
		return
	}
	c.Operations++
	switch op.Outcome {
	case outcomeOK:
		c.OK++
	case outcomeFail:
		c.Failed++
	default:
		c.Unknown++
	}
	if op.Type == typeWrite {
		c.Writes++
		if op.Outcome == outcomeOK {
			c.Acknowledged++
		}
	}
}

// Violation describes one case in which the cluster broke a guarantee.
type Violation struct {
	Kind     string `json:"kind"` // one of the kinds in the package comment
	Workload string `json:"workload"`
	Key      string `json:"key,omitempty"`
	// Client and Seq identify the offending operation. Client is -1 for a final read, or if no
	// single operation is at fault.
	Client int    `json:"client"`
	Seq    int    `json:"seq"`
	At     int64  `json:"at"` // the operation's end, in microseconds since the start of the run
	Text   string `json:"text"`
	// Visualization is the file that [Report.SaveVisualizations] has written for the violation, if any.
	Visualization string `json:"visualization,omitempty"`
}

// String formats the violation as one line.
func (v Violation) String() string {
	where := v.Workload
	if v.Key != "" {
		where += "/" + v.Key
	}
	if v.Visualization != "" {
		v.Text += "; see " + v.Visualization
	}
	return v.Kind + ": " + where + ": " + v.Text
}

func newReport() *Report { return &Report{Violations: []Violation{}, Kinds: map[string]int{}} }

// workloadReport returns the report of the named workload, and creates it if necessary.
func (r *Report) workloadReport(name string) *WorkloadReport {
	for _, w := range r.Workloads {
		if w.Name == name {
			return w
		}
	}
	w := &WorkloadReport{Name: name, LastWriteWins: findWorkload(name).lastWriteWins}
	if dataType := findWorkload(name).dataType(); dataType != "" {
		w.Typed = &TypedReport{DataType: dataType, Result: resultExact}
	}
	if findWorkload(name).isLinearizable() {
		w.Linearizable = &LinearizableReport{Result: resultLinearizable}
	}
	if name == feedWorkload {
		w.Feed = &FeedReport{}
	}
	if name == quorumsWorkload {
		w.Quorums = &QuorumsReport{}
	}
	r.Workloads = append(r.Workloads, w)
	return w
}

// lacksQuorums reports whether the history has the workload quorums without its parameters.
func (r *Report) lacksQuorums() bool {
	isListed := slices.Contains(r.Info.Workloads, quorumsWorkload)
	hasOperations := slices.ContainsFunc(r.Workloads, func(w *WorkloadReport) bool { return w.Quorums != nil })
	return r.Info.Quorums == nil && (isListed || hasOperations)
}

// add counts a violation in total, by kind and by workload. Only the first maxViolations violations
// are kept in r.Violations.
func (r *Report) add(v Violation) {
	r.Count++
	r.Kinds[v.Kind]++
	w := r.workloadReport(v.Workload)
	if w.Violations++; w.Linearizable != nil {
		w.Linearizable.noteViolation(v.Kind)
	}
	if len(r.Violations) < maxViolations {
		r.Violations = append(r.Violations, v)
	}
}

// finalize adds a violation for each workload without an acknowledged write, sorts the workloads,
// and sets Clean.
func (r *Report) finalize() {
	for _, name := range r.Info.Workloads {
		r.workloadReport(name) // include workloads that had no operations
	}
	for _, w := range r.Workloads {
		if w.Acknowledged == 0 {
			if w.Typed != nil && w.Typed.Result == resultExact {
				w.Typed.Result = resultUnverified
			}
			r.add(Violation{Kind: "unverified", Workload: w.Name, Client: -1, Text: "no write was acknowledged, so nothing was checked"})
		}
	}
	slices.SortFunc(r.Workloads, func(a, b *WorkloadReport) int { return workloadIndex(a.Name) - workloadIndex(b.Name) })
	r.Clean = r.Count == 0
}
