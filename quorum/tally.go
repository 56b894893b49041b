package quorum

// outcome is the result of comparing the votes so far with a request's quorums.
type outcome uint8

const (
	quorumPending outcome = iota // the result depends on the open slots
	quorumMet                    // every quorum is met
	quorumFailed                 // some quorum fails, however the open slots vote
)

func (o outcome) String() string { return [...]string{"pending", "met", "failed"}[o] }

// shortfall describes a quorum that was not reached.
type shortfall struct {
	level     string
	got, want int
}

// readTally counts the votes of one read. Each slot, which is an owner together with its fallback
// nodes, has one vote. The tally holds only counts, and does not depend on time or on the order of
// the votes.
//
// For example, a read has R=2 and three owners. n1 has the key, n2 has failed, and n3 has not
// replied. That is one value, one failed slot and one open slot, so the outcome is pending. If n3
// returns the key, the quorum is met. If n3 fails, the quorum fails at that moment and not at the
// read's deadline.
type readTally struct {
	slots       int // number of owners
	quorums     readQuorums
	notFoundOK  bool
	basicQuorum bool

	values, missing, failed         int // slots that found the key, did not find it, or failed
	fallbackValues, fallbackMissing int // the values and missing slots that a fallback node filled
	openFallbackOnly                int // the open slots that only a fallback node can still fill
	awaitedOwners                   int // slots filled by a fallback node whose owner may still reply
}

// openSlots returns the number of slots that have not voted.
func (t *readTally) openSlots() int { return t.slots - t.values - t.missing - t.failed }

// countedVotes returns the number of votes that count towards R, and the number of those that come
// from owners and count towards PR. A fallback node has no data until it receives a hint, so its
// "not found" says nothing about the key. That vote counts only if another slot has found a value.
func (t *readTally) countedVotes() (all, primaries int) {
	all, primaries = t.values, t.values-t.fallbackValues
	if t.notFoundOK {
		ownersMissing := t.missing - t.fallbackMissing
		primaries += ownersMissing
		all += ownersMissing
		if t.values > 0 {
			all += t.fallbackMissing
		}
	}
	return all, primaries
}

// isFound reports whether the quorums are met and at least one replica has the key.
func (t *readTally) isFound() bool { return t.isFoundWith(0) }

// isFoundWith is like isFound, but assumes that the given number of owners take over votes from
// their fallback nodes.
func (t *readTally) isFoundWith(owners int) bool {
	all, primaries := t.countedVotes()
	return t.values > 0 && all >= t.quorums.r && all >= t.quorums.nodeConfirms && primaries+owners >= t.quorums.pr
}

// isNotFound reports whether enough owners lack the key for the read to return "not found". With
// notfound_ok=false that requires all owners, or a majority of them with basic_quorum.
func (t *readTally) isNotFound() bool {
	owners := t.missing - t.fallbackMissing
	need := t.quorums.ownersNeeded()
	switch {
	// One replica with the key overrides any number of replicas without it.
	case t.values > 0:
		return false
	case t.notFoundOK:
		return owners >= need
	case t.basicQuorum:
		need = max(need, t.slots/2+1)
		return owners >= need
	}
	// With notfound_ok=false and without basic_quorum, any owner that has not replied might have
	// the key.
	return owners == t.slots && owners >= need
}

// outcome reports whether the read has met its quorums, can no longer meet them, or depends on the
// open slots.
func (t *readTally) outcome() outcome {
	if t.isFound() || t.isNotFound() {
		return quorumMet
	}
	// Try the two extremes, in which all open slots find the key or none does. If the read fails in
	// both cases, it also fails in every mixture of them.
	asValues, asMissing := *t, *t
	asValues.values += t.openSlots()
	asValues.fallbackValues += t.openFallbackOnly
	asMissing.missing += t.openSlots()
	asMissing.fallbackMissing += t.openFallbackOnly
	// Assume that the awaited owners will reply, because they may still take over from their
	// fallback nodes and satisfy PR.
	if asValues.isFoundWith(t.awaitedOwners) || asMissing.isNotFound() {
		return quorumPending
	}
	return quorumFailed
}

// failedQuorum returns the quorum to report for a failed read. It prefers PR and node_confirms to
// R, unless R has also failed and is larger.
func (t *readTally) failedQuorum() shortfall {
	all, primaries := t.countedVotes()
	rMissed := all+t.openSlots() < t.quorums.r
	if primaries+t.openSlots()-t.openFallbackOnly+t.awaitedOwners < t.quorums.pr && (t.quorums.pr >= t.quorums.r || !rMissed) {
		return shortfall{"PR", primaries, t.quorums.pr}
	}
	if all+t.openSlots() < t.quorums.nodeConfirms && (t.quorums.nodeConfirms >= t.quorums.r || !rMissed) {
		return shortfall{"node_confirms", all, t.quorums.nodeConfirms}
	}
	return shortfall{"R", all, t.quorums.r}
}

func (t *readTally) toReceipt() Receipt {
	fallbacks := t.fallbackValues + t.fallbackMissing
	all := t.values + t.missing
	return Receipt{Replicas: all, Primaries: all - fallbacks, Fallbacks: fallbacks, N: t.slots}
}

// writeTally counts the votes of one write, as readTally does for a read. A replica acknowledges
// only after it has stored the write, so W and DW count the same votes. The number of fsynced
// replicas is used only for the receipt.
//
// For example, a write has W=2, PW=2 and three owners. n1 has acknowledged it, n4 has stored a hint
// for n2, and n3 has not replied. That is two acks, one of them by a fallback node, so W is met and
// PW is not. The write waits for n3, and also for n2, whose acknowledgement would replace the
// hint's vote.
type writeTally struct {
	slots   int
	quorums writeQuorums

	acks, failed     int // slots that acknowledged the write, or failed
	fallbacks        int // the acks that came from fallback nodes
	durable          int // the acks that were fsynced
	openFallbackOnly int // the open slots that only a fallback node can still fill
	awaitedOwners    int // acks by a fallback node whose owner may still acknowledge
}

// openSlots returns the number of slots that have neither acknowledged the write nor failed.
func (t *writeTally) openSlots() int { return t.slots - t.acks - t.failed }

// primaryAcks returns the number of owners that have acknowledged the write.
func (t *writeTally) primaryAcks() int { return t.acks - t.fallbacks }

// isMet reports whether the acks so far satisfy W, DW, PW and node_confirms.
func (t *writeTally) isMet() bool {
	l := &t.quorums
	return t.acks >= l.w && t.acks >= l.dw && t.acks >= l.nodeConfirms && t.primaryAcks() >= l.pw
}

// outcome reports whether the write has met its quorums, can no longer meet them, or depends on the
// open slots.
func (t *writeTally) outcome() outcome {
	if t.isMet() {
		return quorumMet
	}
	// Try the best case, in which every open slot and every awaited owner acknowledges the write.
	best := *t
	best.acks += t.openSlots()
	best.fallbacks += t.openFallbackOnly - t.awaitedOwners
	if best.isMet() {
		return quorumPending
	}
	return quorumFailed
}

// failedQuorum returns the quorum to report for a failed write. It checks PW, node_confirms, DW and
// W, in that order.
func (t *writeTally) failedQuorum() shortfall {
	l, primaries := &t.quorums, t.primaryAcks()
	switch {
	case primaries+t.openSlots()-t.openFallbackOnly+t.awaitedOwners < l.pw:
		return shortfall{"PW", primaries, l.pw}
	case t.acks+t.openSlots() < l.nodeConfirms:
		return shortfall{"node_confirms", t.acks, l.nodeConfirms}
	case t.acks+t.openSlots() < l.dw:
		return shortfall{"DW", t.acks, l.dw}
	}
	return shortfall{"W", t.acks, l.w}
}

func (t *writeTally) toReceipt() Receipt {
	return Receipt{
		Replicas: t.acks, Primaries: t.primaryAcks(), Fallbacks: t.fallbacks,
		Durable: t.durable, N: t.slots,
	}
}

// and returns the outcome of a request that needs the quorums of both o and other.
func (o outcome) and(other outcome) outcome {
	if o == quorumMet || other == quorumFailed {
		return other
	}
	return o
}

// tallyZones returns the outcome of needing a majority of the owners in each group. vote says whether an owner's slot has
// been filled (quorumMet), may still be filled, or has failed. Unless every majority is met, short has the counts of a
// group that determines the outcome, under the name level.
func tallyZones(groups []zoneGroup, level string, vote func(owner int) outcome) (short shortfall, result outcome) {
	result = quorumMet
	for _, group := range groups {
		var votes [quorumFailed + 1]int
		for _, owner := range group.owners {
			votes[vote(owner)]++
		}
		switch s := (shortfall{level, votes[quorumMet], len(group.owners)/2 + 1}); {
		case s.got+votes[quorumPending] < s.want:
			return s, quorumFailed
		case s.got < s.want:
			short, result = s, quorumPending
		}
	}
	return short, result
}

// finalVote returns the vote of a slot that is no longer open.
func finalVote(filled bool) outcome {
	if filled {
		return quorumMet
	}
	return quorumFailed
}
