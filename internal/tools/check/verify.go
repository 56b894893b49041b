package check

import (
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"
)

// maxViolations is the number of violations that a report lists. Further violations are only
// counted.
const maxViolations = 10_000

// Verify checks a history and returns its report. It iterates over the history twice, and both
// passes must yield the same operations. It returns an error if the history is unreadable,
// malformed or incomplete.
func Verify(history iter.Seq2[Op, error]) (*Report, error) {
	vf := &verifier{
		report: newReport(), index: newWriteIndex(), lastSeq: map[int]int{},
		sessions: map[sessionKey]*session{}, finalReads: map[keyName][]Op{}, calls: map[keyName][]call{}, mirrored: map[string]Op{},
		trials: map[int]*trialState{},
	}
	n, complete := 0, false
	for op, err := range history {
		if err == nil {
			n++
			err = op.validate()
		}
		if err == nil {
			err = vf.indexOp(&op)
		}
		if err != nil {
			return nil, fmt.Errorf("check: operation %d of the history: %w", n, err)
		}
		complete = op.Type == typeEnd
	}
	if !complete {
		return nil, errIncomplete
	}
	if vf.report.lacksQuorums() {
		return nil, errors.New("check: the history has the workload quorums, but its first line lacks N, R and W")
	}
	vf.index.linkWrites()
	for op, err := range history {
		if err != nil {
			return nil, err
		}
		vf.checkOp(&op)
	}
	vf.finish()
	return vf.report, nil
}

// verifier holds the state of one call to Verify.
type verifier struct {
	report     *Report
	index      *writeIndex
	lastSeq    map[int]int // the last Seq of each client
	sessions   map[sessionKey]*session
	finalReads map[keyName][]Op    // each key's last round of final reads
	calls      map[keyName][]call  // the operations on each linearizable key
	mirrored   map[string]Op       // the mirror's last state of each key
	trials     map[int]*trialState // by client
	buffer     []bool
}

// sessionKey identifies the session of one client on one key.
type sessionKey struct {
	client int
	keyName
}

// session tracks the writes of one key that one client has made or read. It maps the index of each
// write to the client's first operation that observed the write.
type session struct{ observed map[int32]observation }

// indexOp handles one operation in the first pass over the history. It indexes a write, counts the
// operation in the report, and returns an error if a client's operations are out of order.
func (vf *verifier) indexOp(op *Op) error {
	switch op.Type {
	case typeRun:
		vf.report.Info = *op.Run
		vf.index.comparesReceipts = op.Run.Quorums != nil
		return nil
	case typeFault:
		vf.report.Faults++
		vf.index.add(op)
		return nil
	case typeEnd:
		return nil
	case typeFeed:
		vf.report.workloadReport(feedWorkload).Feed.FeedCounts = *op.Feed
		return nil
	case typeMirror:
		vf.mirrored[vf.index.historyFor(op).key] = *op
		return nil
	case typeRetry:
		k := vf.index.historyFor(op)
		if _, ok := k.byID[op.ID]; !ok || !k.load.isTyped() {
			return fmt.Errorf("the retry of %q does not follow a write to a data type with that id", op.ID)
		}
		vf.index.add(op)
		return nil
	}
	if last, ok := vf.lastSeq[op.Client]; ok && op.Seq <= last {
		return fmt.Errorf("the operations of client %d are out of order: %d follows %d", op.Client, op.Seq, last)
	}
	vf.lastSeq[op.Client] = op.Seq
	vf.index.add(op)
	if !op.Final {
		vf.report.workloadReport(op.Workload).Counts.add(op)
	}
	return nil
}

// checkOp handles one operation in the second pass over the history, when all writes are indexed.
// It checks a successful read, saves a final read for checkFinalState, and adds an acknowledged
// write of the session workload to its client's session. It only saves the operations on
// linearizable keys.
func (vf *verifier) checkOp(op *Op) {
	switch {
	case (op.Type == typeRead || op.Type == typeWrite) && op.Workload == quorumsWorkload:
		vf.checkTrialOp(*op)
	case (op.Type == typeRead || op.Type == typeWrite) && findWorkload(op.Workload).isLinearizable():
		if vf.addCall(op, vf.index.historyFor(op)); op.Final {
			vf.recordFinalRead(op)
		}
	case op.Type == typeWrite && op.Workload == sessionWorkload && op.Outcome == outcomeOK:
		k := vf.index.historyFor(op)
		vf.sessionFor(op, k).recordObserved(k.byID[op.ID], op)
	case op.Type != typeRead:
	case op.Workload == feedWorkload: // The checks of registers do not account for deletes.
		if op.Final {
			vf.recordFinalRead(op)
		}
	case !op.Final && op.Outcome == outcomeOK && findWorkload(op.Workload).isTyped():
		vf.checkTypedRead(op, vf.index.historyFor(op))
	case op.Final:
		vf.recordFinalRead(op)
		if op.Outcome == outcomeOK && !findWorkload(op.Workload).isTyped() {
			vf.checkValues(op, vf.index.historyFor(op))
		}
	case op.Outcome == outcomeOK:
		vf.checkRead(op, vf.index.historyFor(op))
	}
}

// recordFinalRead saves a final read for checkFinalState, and discards the key's reads from earlier
// rounds.
func (vf *verifier) recordFinalRead(op *Op) {
	name := keyName{op.Workload, op.Key}
	if reads := vf.finalReads[name]; len(reads) > 0 && reads[0].Round != op.Round {
		vf.finalReads[name] = reads[:0]
	}
	vf.finalReads[name] = append(vf.finalReads[name], *op)
}

// checkRead checks the values of a successful read from the load phase. Unless the workload is
// last-write-wins, it also checks the read for staleness and session guarantees. For a strict
// read with repair, it records which writes the read observed, because the final state must include
// them.
func (vf *verifier) checkRead(op *Op, k *keyHistory) {
	vf.checkValues(op, k)
	mayBeJudged := op.isStrict() || k.comparesReceipts
	if !mayBeJudged || k.load.lastWriteWins {
		return
	}
	included := k.includedWrites(op, vf.buffer)
	vf.buffer = included
	vf.checkStaleness(op, k, included)
	if op.Workload == sessionWorkload {
		vf.checkSession(op, k, included)
	}
	if op.Level != levelStrict {
		// This read did not repair the replicas before responding, so a later read of other
		// replicas may miss what it returned.
		return
	}
	for i := range k.writes {
		if w := &k.writes[i]; included[i] && !w.wasObserved() {
			w.firstObserved = observation{int32(op.Client), int32(op.Seq), op.End}
		}
	}
}

// checkStaleness reports a violation if a read misses a write that visibleTo selects.
// included is indexed like k.writes.
func (vf *verifier) checkStaleness(op *Op, k *keyHistory, included []bool) {
	var missing []*write
	mustInclude := k.visibleTo(op)
	for i := range k.writes {
		if w := &k.writes[i]; !included[i] && mustInclude(w) {
			missing = append(missing, w)
		}
	}
	if len(missing) > 0 {
		vf.addViolation(op, "stale", "%s is missing %s%s", describeRead(op), missing[0].describe(k), andMore(len(missing)-1))
	}
}

// sessionFor returns the session of op's client on the key, and creates it if necessary.
func (vf *verifier) sessionFor(op *Op, k *keyHistory) *session {
	name := sessionKey{op.Client, k.keyName}
	s := vf.sessions[name]
	if s == nil {
		s = &session{observed: map[int32]observation{}}
		vf.sessions[name] = s
	}
	return s
}

// recordObserved records that op observed the write with index i, unless an earlier operation
// already did.
func (s *session) recordObserved(i int32, op *Op) {
	if _, ok := s.observed[i]; !ok {
		s.observed[i] = observation{int32(op.Client), int32(op.Seq), op.End}
	}
}

// checkSession checks read-your-writes and monotonic reads: the read must include every write that
// its client has made or read before. It then adds the included writes to the session.
func (vf *verifier) checkSession(op *Op, k *keyHistory, included []bool) {
	s := vf.sessionFor(op, k)
	var missing []int32
	for i := range s.observed {
		if !included[i] {
			missing = append(missing, i)
		}
	}
	if len(missing) > 0 {
		first := slices.Min(missing)
		earlier, w := s.observed[first], &k.writes[first]
		verb := "read"
		if earlier.client == w.client && earlier.seq == w.seq {
			verb = "wrote"
		}
		vf.addViolation(op, "session", "%s is missing %s, which the same client %s in its operation %d.%d, completed at %s%s",
			describeRead(op), w.describe(k), verb, earlier.client, earlier.seq, formatMicros(earlier.at), andMore(len(missing)-1))
	}
	for i := range included {
		if included[i] {
			s.recordObserved(int32(i), op)
		}
	}
}

// checkValues runs the checks that apply to a read at any consistency level. Each returned value
// must come from a real write, be unaltered, have a unique vtag, and not be superseded.
func (vf *verifier) checkValues(op *Op, k *keyHistory) {
	for _, v := range op.Values {
		vf.checkValue(op, k, v)
	}
	for _, e := range op.Elements {
		if i, ok := k.byID[e]; !ok || k.writes[i].start > op.End {
			vf.addViolation(op, "unwritten", "%s returned the element %s, which no client had started to add", describeRead(op), e)
		}
	}
	if k.load.kind == kindCounter {
		vf.checkCounts(op, k)
	}
	vf.checkResurrection(op, k, k.visibleTo(op))
}

// checkResurrection reports a violation if the read returned a superseded value. See
// findResurrected for mustBeVisible.
func (vf *verifier) checkResurrection(op *Op, k *keyHistory, mustBeVisible func(*write) bool) {
	if old, by := k.findResurrected(op, mustBeVisible); old != nil {
		vf.addViolation(op, "resurrected", "%s returned %s, although that value had already been read and then replaced by %s", describeRead(op),
			old.describe(k), by.describe(k))
	}
}

// checkValue adds a violation unless v, a value that op returned, matches a write that had started
// and was not rejected. It remembers the value's vtag, and also adds a violation if another write
// had the same vtag.
func (vf *verifier) checkValue(op *Op, k *keyHistory, v ObservedValue) {
	i, ok := k.byID[v.ID]
	if !ok {
		vf.addViolation(op, "unwritten", "%s returned a value with the id %q, which no client wrote", describeRead(op), v.ID)
		return
	}
	w := &k.writes[i]
	switch {
	case w.start > op.End:
		vf.addViolation(op, "unwritten", "%s returned %s, although that write had not started yet", describeRead(op), w.describe(k))
	case w.digest != v.Digest:
		vf.addViolation(op, "altered", "%s returned %s with different content: the digest is %s, but %s was written", describeRead(op), w.describe(k), v.Digest, w.digest)
	case w.isRejected():
		vf.addViolation(op, "refused", "%s returned %s, although that write was rejected", describeRead(op), w.describe(k))
	}
	if earlier, ok := k.tags[v.Tag]; ok && earlier != i {
		vf.addViolation(op, "tag", "%s returned %s with the vtag %s, which earlier identified %s, so two writes were given the same version (dot)",
			describeRead(op), w.describe(k), v.Tag, k.writes[earlier].describe(k))
	}
	k.tags[v.Tag] = i
}

// checkCounts reports a violation if a read of a counter shows more increments for a client than
// the client had attempted.
func (vf *verifier) checkCounts(op *Op, k *keyHistory) {
	attempted := map[string]int{}
	for i := range k.writes {
		if w := &k.writes[i]; w.start <= op.End {
			writer := fmt.Sprint(w.client)
			attempted[writer] = max(attempted[writer], int(w.count))
		}
	}
	for writer, n := range op.Counts {
		if n > attempted[writer] {
			vf.addViolation(op, "unwritten", "%s returned a count of %d for client %s, which had attempted only %d increments", describeRead(op), n, writer, attempted[writer])
		}
	}
}

// finish checks the final state of every key and completes the report.
func (vf *verifier) finish() {
	for _, name := range slices.SortedFunc(maps.Keys(vf.index.keys), keyName.compare) {
		if k := vf.index.keys[name]; k.load.isLinearizable() {
			vf.checkLinearizableKey(k)
		} else {
			vf.checkFinalState(k)
		}
	}
	vf.requireJudgedTrials()
	vf.report.finalize()
}

// checkFinalState checks that the final reads of a key agree, and that they include every write
// that was acknowledged or observed by a strict read with repair. In a last-write-wins workload, a
// missing write is only counted, but a superseded value is a violation. checkFinalState also adds
// the key to the workload's totals.
func (vf *verifier) checkFinalState(k *keyHistory) {
	wl := vf.report.workloadReport(k.workload)
	if len(k.writes) == 0 {
		if k.load.kind == kindFeed && len(vf.mirrored[k.key].Values) > 0 {
			vf.checkMirroredKey(k, &Op{})
		}
		return // the key was never written, and checkOp has checked its reads
	}
	wl.Keys++
	state, text := agreedState(vf.finalReads[k.keyName])
	if k.load.isTyped() {
		vf.checkTypedFinalState(k, state)
	}
	if state == nil {
		kind := "unverified"
		if text == divergedReason {
			kind = "diverged"
		}
		vf.addViolation(&Op{Workload: k.workload, Key: k.key, Client: -1}, kind, "%s", text)
	}
	if state == nil || k.load.isTyped() {
		return
	}
	if k.load.kind == kindFeed {
		vf.checkMirroredKey(k, state)
		return
	}
	for _, n := range state.Counts {
		wl.Sum += n
	}
	missing := k.missingWrites(state)
	if k.load.lastWriteWins {
		// In other workloads, a superseded value without its successor is reported below as a lost
		// write.
		vf.checkResurrection(state, k, anyWrite)
	}
	for _, w := range missing {
		switch {
		case k.load.lastWriteWins: // the write was acknowledged, because this workload records no observations
			wl.Lost++
		case w.isAcknowledged():
			vf.addViolation(w.asOp(k), "lost", "%s is lost: it is missing from %s", w.describe(k), describeRead(state))
		default:
			vf.addViolation(w.asOp(k), "vanished", "%s was returned by the read %d.%d, completed at %s, but is missing from %s",
				w.describe(k), w.firstObserved.client, w.firstObserved.seq, formatMicros(w.firstObserved.at), describeRead(state))
		}
	}
}

// addViolation adds a violation that is attributed to op to the report.
func (vf *verifier) addViolation(op *Op, kind, format string, args ...any) {
	vf.report.add(Violation{
		Kind: kind, Workload: op.Workload, Key: op.Key, Client: op.Client, Seq: op.Seq, At: op.End, Text: fmt.Sprintf(format, args...),
	})
}

const divergedReason = "the endpoints return different values for the key"

// agreedState returns one of the final reads of a key if all of them succeeded and returned the
// same values. Otherwise it returns nil and the reason.
func agreedState(reads []Op) (*Op, string) {
	if len(reads) == 0 {
		return nil, "the key was not read after the workload finished"
	}
	for i := range reads {
		if r := &reads[i]; r.Outcome != outcomeOK {
			return nil, fmt.Sprintf("the final read of the key from %s failed: %s", r.Endpoint, r.Error)
		}
	}
	for i := range reads[1:] {
		if !sameValues(&reads[0], &reads[i+1]) {
			return nil, divergedReason
		}
	}
	return &reads[0], ""
}

// sameValues reports whether two reads returned the same values, in any order.
func sameValues(a, b *Op) bool {
	if findWorkload(a.Workload).isTyped() {
		return a.Value == b.Value && slices.Equal(slices.Sorted(slices.Values(a.Elements)), slices.Sorted(slices.Values(b.Elements)))
	}
	tags := func(op *Op) []string {
		var out []string
		for _, v := range op.Values {
			out = append(out, v.Tag+" "+v.ID+" "+v.Digest)
		}
		slices.Sort(out)
		return out
	}
	return slices.Equal(tags(a), tags(b))
}

// describe formats a write for the text of a violation, with its times, its outcome and its
// receipt.
func (w *write) describe(k *keyHistory) string {
	what := "write"
	switch k.load.kind {
	case kindSet, kindTypedSet:
		what = "element"
		if w.remove != "" {
			what = "the remove"
		}
	case kindTypedCounter:
		what = "increment"
	case kindCounter:
		what = fmt.Sprintf("increment %d as write", w.count)
	}
	text := fmt.Sprintf("%s %s of client %d (%s to %s", what, w.id(), w.client, formatMicros(w.start), formatMicros(w.end))
	if w.attempts > 1 {
		text += fmt.Sprintf(", sent %d times", w.attempts)
	}
	switch {
	case w.isAcknowledged():
		text += fmt.Sprintf(", acknowledged with status %d by %s: %s)", w.status, w.endpoint, w.receipt)
	case w.isRejected():
		text += fmt.Sprintf(", rejected with status %d)", w.status)
	default:
		text += ", never acknowledged)"
	}
	return text
}

// asOp returns an Op with the fields that identify the write in a violation.
func (w *write) asOp(k *keyHistory) *Op {
	return &Op{Workload: k.workload, Key: k.key, Client: int(w.client), Seq: int(w.seq), End: w.end}
}

func describeRead(op *Op) string {
	if len(op.Values) == 0 {
		return describeReadWith(op, "not found")
	}
	return describeReadWith(op, fmt.Sprintf("%d value(s)", len(op.Values)))
}

// describeReadWith formats a read for the text of a violation. result summarizes what it returned.
func describeReadWith(op *Op, result string) string {
	kind := op.Level + " read"
	if op.Final {
		kind = "final read"
	}
	return fmt.Sprintf("the %s %s at %s (%s to %s, status %d: %s; %s)", kind, op.id(), op.Endpoint, formatMicros(op.Start),
		formatMicros(op.End), op.Status, result, op.Receipt)
}

func formatMicros(micros int64) string { return (time.Duration(micros) * time.Microsecond).String() }

// andMore returns the suffix ", and N more" for a message, or "" if n is 0.
func andMore(n int) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(", and %d more", n)
}
