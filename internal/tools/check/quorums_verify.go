package check

import "fmt"

// QuorumsReport is the part of a [WorkloadReport] that only the workload quorums has. It counts the
// trials whose operations have all succeeded.
type QuorumsReport struct {
	JudgedPuts    int `json:"judged_puts"`    // reads that had to see a put
	JudgedDeletes int `json:"judged_deletes"` // reads that had to see a delete
	Exempt        int `json:"exempt"`         // reads for which the quorums promised nothing
	ExemptStale   int `json:"exempt_stale"`   // the stale reads among those
}

// trialState is what the verifier remembers about the key that a client is using.
type trialState struct {
	key           string
	first, second *Op               // the last two writes, if they were acknowledged
	digests       map[string]string // of all puts, by id
	staleRepeats  int
}

// checkTrialOp handles an operation of the workload quorums, and judges the trial that it completes.
func (vf *verifier) checkTrialOp(op Op) {
	s := vf.trials[op.Client]
	if s == nil || s.key != op.Key {
		s = &trialState{key: op.Key, digests: map[string]string{}}
		vf.trials[op.Client] = s
		vf.report.workloadReport(quorumsWorkload).Keys++
	}

	if op.Type == typeWrite && !op.Delete {
		s.digests[op.ID] = op.Digest
	}
	if op.Type == typeWrite && op.Outcome == outcomeOK {
		s.first, s.second = s.second, &op
		return
	}

	vf.checkTrialValues(&op, s)
	if op.Outcome == outcomeOK && s.first != nil {
		vf.judgeTrial(trial{s.first, s.second, &op}, s)
	}
	s.first, s.second = nil, nil
}

// checkTrialValues checks that a read has returned only what was written, which holds for any quorums.
func (vf *verifier) checkTrialValues(read *Op, s *trialState) {
	for _, v := range read.Values {
		digest, wasWritten := s.digests[v.ID]
		switch {
		case !wasWritten:
			vf.addViolation(read, "unwritten", "%s returned a value with the id %q, which no client wrote", describeRead(read), v.ID)
		case digest != v.Digest:
			vf.addViolation(read, "altered", "%s returned the write %s with different content", describeRead(read), v.ID)
		}
	}
}

// judgeTrial counts a trial, and reports a violation if it was stale against the quorums' promise.
func (vf *verifier) judgeTrial(t trial, s *trialState) {
	quorums := vf.report.Info.Quorums
	isPromised := quorums.Overlap() && !t.isExempt()

	counts := vf.report.workloadReport(quorumsWorkload).Quorums
	switch {
	case !isPromised:
		counts.Exempt++
	case t.second.Delete:
		counts.JudgedDeletes++
	default:
		counts.JudgedPuts++
	}

	if t.isFresh() {
		return
	}
	if isPromised {
		vf.addViolation(t.read, "stale", "with %v, %s", quorums, t.describeStaleness())
		return
	}

	counts.ExemptStale++
	if t.read.Repeat > 0 {
		s.staleRepeats++
	}
	if s.staleRepeats == decisiveRepeats {
		vf.addViolation(t.read, "stale", "with %v, %d of %d repeats were stale, although all owners responded before each repeat: %s",
			quorums, s.staleRepeats, t.read.Repeat, t.describeStaleness())
	}
}

// requireJudgedTrials keeps a run from passing if its quorums promise something that no trial has tested.
func (vf *verifier) requireJudgedTrials() {
	quorums := vf.report.Info.Quorums
	if quorums == nil || !quorums.Overlap() {
		return
	}

	counts := vf.report.workloadReport(quorumsWorkload).Quorums
	if counts.JudgedPuts+counts.JudgedDeletes == 0 {
		at := &Op{Workload: quorumsWorkload, Client: finalClient}
		vf.addViolation(at, "unverified", "no read could be judged; make sure that all nodes are up, or raise --for or --timeout")
	}
}

// describeStaleness says which operation of a stale trial has missed which write.
func (t trial) describeStaleness() string {
	if t.deleteFoundNothing() {
		return fmt.Sprintf("%s did not find %s", describeTrialWrite(t.second), describeTrialWrite(t.first))
	}
	return fmt.Sprintf("%s does not reflect %s", describeRead(t.read), describeTrialWrite(t.second))
}

func describeTrialWrite(op *Op) string {
	kind := "put"
	if op.Delete {
		kind = "delete"
	}
	return fmt.Sprintf("the %s %s at %s (%s to %s, status %d; %s)", kind, op.ID, op.Endpoint,
		formatMicros(op.Start), formatMicros(op.End), op.Status, op.Receipt)
}
