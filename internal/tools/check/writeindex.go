package check

import "strconv"

// writeIndex holds a compact form of all writes of a history, grouped by key.
type writeIndex struct {
	keys     map[keyName]*keyHistory
	faults   [][2]int64        // the start and end of each fault
	interned map[string]string // receipts and endpoints, which have few distinct values

	comparesReceipts bool // see keyHistory
}

// keyName identifies a key within a run.
type keyName struct{ workload, key string }

// keyHistory holds the writes of one key.
type keyHistory struct {
	keyName
	load   *workload
	writes []write
	byID   map[string]int32 // index into writes, by write id
	tags   map[string]int32 // index into writes, by the vtag that a read returned

	// comparesReceipts is set in a run with the workload quorums. A read of any level must then include
	// the writes with which it shares an owner.
	comparesReceipts bool
}

// write is the compact form of a write operation.
type write struct {
	client, seq, count int32
	attempts           int32
	start, end         int64
	outcome            byte // the first letter of Op.Outcome
	strict             bool
	mayBeDuplicated    bool   // two replicas may have applied the write; set by linkWrites for a typed set
	retriedAfter       bool   // the write was retried after the load phase
	remove             string // the element that the write removes from a typed set
	digest             string
	status             int
	receipt, endpoint  string
	votes              votes // from the receipt
	saw                []ObservedValue
	supersedes         []int32     // indices of the writes in saw, set by linkWrites
	firstObserved      observation // the first strict read with repair that included this write
}

// observation identifies the operation that observed a write.
type observation struct {
	client, seq int32
	at          int64 // the operation's end time, or 0 if there is no observation
}

func newWriteIndex() *writeIndex {
	return &writeIndex{keys: map[keyName]*keyHistory{}, interned: map[string]string{}}
}

// historyFor returns the history of op's key, and creates it if necessary.
func (l *writeIndex) historyFor(op *Op) *keyHistory {
	name := keyName{op.Workload, op.Key}
	k := l.keys[name]
	if k == nil {
		k = &keyHistory{keyName: name, load: findWorkload(op.Workload), byID: map[string]int32{}, tags: map[string]int32{}}
		k.comparesReceipts = l.comparesReceipts
		l.keys[name] = k
	}
	return k
}

// add indexes a write, a retry or a fault. For a read it only registers the key, and it ignores other operations.
func (l *writeIndex) add(op *Op) {
	if op.Workload == quorumsWorkload {
		return // Each trial is judged by itself, and has no final read.
	}
	if op.Type == typeFault {
		l.faults = append(l.faults, [2]int64{op.Start, op.End})
	}
	if op.Type == typeRetry {
		l.historyFor(op).addRetry(op)
	}
	if op.Type != typeRead && op.Type != typeWrite {
		return
	}
	k := l.historyFor(op)
	if op.Type == typeRead {
		return
	}
	k.byID[op.ID] = int32(len(k.writes))
	k.writes = append(k.writes, write{
		client: int32(op.Client), seq: int32(op.Seq), count: int32(op.Count), attempts: int32(op.Attempts), start: op.Start, end: op.End,
		outcome: op.Outcome[0], strict: op.isStrict(), digest: op.Digest, status: op.Status,
		receipt: l.intern(op.Receipt), endpoint: l.intern(op.Endpoint), saw: op.Saw, remove: op.Remove, votes: parseVotes(op.Receipt),
	})
}

func (l *writeIndex) intern(s string) string {
	if t, ok := l.interned[s]; ok {
		return t
	}
	l.interned[s] = s
	return s
}

// linkWrites links each write to the writes that it supersedes. Call it after the last add, because
// a line of the history can refer to a write whose own line comes later.
func (l *writeIndex) linkWrites() {
	for _, k := range l.keys {
		for i := range k.writes {
			w := &k.writes[i]
			w.mayBeDuplicated = k.load.kind == kindTypedSet && l.mayBeDuplicated(w)
			w.supersedes = w.supersedes[:0]
			for _, s := range w.saw {
				if j, ok := k.byID[s.ID]; ok {
					w.supersedes = append(w.supersedes, j)
				}
			}
		}
	}
}

func (w *write) id() string           { return strconv.Itoa(int(w.client)) + "." + strconv.Itoa(int(w.seq)) }
func (w *write) isAcknowledged() bool { return w.outcome == outcomeOK[0] }

// isRejected reports whether the write failed and certainly had no effect.
func (w *write) isRejected() bool { return w.outcome == outcomeFail[0] }

// wasObserved reports whether a strict read with repair has included the write, in which case the
// final state must include the write too.
func (w *write) wasObserved() bool { return w.firstObserved.at != 0 }

// includedWrites reports for each write in k.writes whether the read op includes it, as defined in
// the package comment. The result reuses buffer if it is large enough.
func (k *keyHistory) includedWrites(op *Op, buffer []bool) []bool {
	included := append(buffer[:0], make([]bool, len(k.writes))...)
	switch k.load.kind {
	case kindSet:
		for _, e := range op.Elements {
			if i, ok := k.byID[e]; ok {
				included[i] = true
			}
		}
	case kindCounter:
		for i := range k.writes {
			w := &k.writes[i]
			included[i] = int(w.count) <= op.Counts[strconv.Itoa(int(w.client))]
		}
	case kindRegister:
		k.markReachable(op, included)
	}
	return included
}

// markReachable marks the writes whose values op returned, and all writes that they supersede
// directly or transitively.
func (k *keyHistory) markReachable(op *Op, included []bool) {
	var next []int32
	for _, v := range op.Values {
		if i, ok := k.byID[v.ID]; ok && !included[i] {
			included[i] = true
			next = append(next, i)
		}
	}
	for len(next) > 0 {
		i := next[len(next)-1]
		next = next[:len(next)-1]
		for _, j := range k.writes[i].supersedes {
			if !included[j] {
				included[j] = true
				next = append(next, j)
			}
		}
	}
}

// missingWrites returns the acknowledged or observed writes that the final read op does not
// include.
func (k *keyHistory) missingWrites(op *Op) []*write {
	var out []*write
	included := k.includedWrites(op, nil)
	for i := range k.writes {
		if w := &k.writes[i]; !included[i] && (w.isAcknowledged() || w.wasObserved()) {
			out = append(out, w)
		}
	}
	return out
}

// hasConverged reports whether the final read op includes all acknowledged or observed writes, so
// that the key need not be read again. In a last-write-wins workload, it only requires that op
// returned no superseded value.
func (k *keyHistory) hasConverged(op *Op) bool {
	if k.load.isTyped() {
		return len(k.typedFindings(op)) == 0
	}
	if k.load.lastWriteWins {
		old, _ := k.findResurrected(op, anyWrite)
		return old == nil // otherwise a hint with the newer write may still be pending
	}
	return len(k.missingWrites(op)) == 0
}

// anyWrite is a filter that selects every write.
func anyWrite(*write) bool { return true }

// findResurrected looks for a value that the read op returned although a write that the read should
// reflect had superseded it. It returns the write of that value and the superseding write, or nil
// and nil. Values are compared by write id, because a request that was stored twice has two vtags.
//
// A read should reflect the writes that it returned. In a last-write-wins workload, it should also
// reflect the acknowledged writes that mustBeVisible selects, because no other check covers those
// writes there.
func (k *keyHistory) findResurrected(op *Op, mustBeVisible func(*write) bool) (old, by *write) {
	if len(op.Values) < 2 && !k.load.lastWriteWins {
		// A single value has no sibling that could supersede it. Other checks report a missing
		// successor.
		return nil, nil
	}
	var next []int32
	for _, v := range op.Values {
		if i, ok := k.byID[v.ID]; ok {
			next = append(next, i)
		}
	}
	if k.load.lastWriteWins {
		for i := range k.writes {
			if w := &k.writes[i]; w.isAcknowledged() && mustBeVisible(w) {
				next = append(next, int32(i))
			}
		}
	}
	replaced := map[int32]int32{} // maps a write to the write that superseded it
	for len(next) > 0 {
		i := next[len(next)-1]
		next = next[:len(next)-1]
		for _, j := range k.writes[i].supersedes {
			if _, ok := replaced[j]; !ok {
				replaced[j] = i
				next = append(next, j)
			}
		}
	}
	for _, v := range op.Values {
		if i, ok := k.byID[v.ID]; ok {
			if j, gone := replaced[i]; gone {
				return &k.writes[i], &k.writes[j]
			}
		}
	}
	return nil, nil
}
