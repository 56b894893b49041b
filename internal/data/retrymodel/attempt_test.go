package retrymodel

import "math/bits"

// idKind says what the attempts of the write tell a node.
type idKind uint8

const (
	timedID        idKind = iota // All attempts are numbered. A node's repeat of a forwarded write behaves alike.
	numberedID                   // The id is random. A client numbers even its first attempt 2 if the caller has chosen the id.
	unnumberedID                 // The id is random, and the write needs no read of its own, like an increment.
	idempotencyKey               // The attempts have no numbers, and each reads the key anyway.
)

// rules is the set of rules that make up a design.
type rules uint32

const (
	readsMajority   rules = 1 << iota // A retry asks a majority of the owners, and merges their records.
	judgesAtCommit                    // The storing node judges its own record in the commit that applies the attempt.
	marksGaps                         // A merge that skips an id makes the memory incomplete.
	marksSilentGaps                   // So does every new dot that bypasses the memory.
	marksStart                        // So does a restart.
	marksEviction                     // So does an eviction.
	notesReaping                      // An owner stores the time of its last reaping round.
	sharesReaping                     // Every node knows that time, even with a new disk.
	keepsRetries                      // The key keeps the id of a retry for as long as the history lasts.

	judgesFirstAttempt // The storing node also judges its own record for attempt 1 of a timed id, without a read.
	refusesFutureIDs   // Not even attempt 1 is applied before the time in its id.
	claimsEarlyIDs     // An attempt that arrives before the time in its id stores a claim.
	readsEarlyClaims   // A retry with a timed id looks for such claims even after that time.

	claimsIDs        // An attempt with an untimed id first stores the id and the time on a majority of the owners.
	exemptsAttempt1  // Attempt 1 stores no claim.
	distrustsRetries // Any other attempt assumes that attempt 1 came when the period started.
	copiesClaims     // A new disk receives the claims of the other owners.
	refusesClaimed   // An attempt that finds a claim is never applied.

	logsIDs         // A replica stores every id that it sees, and a new disk receives the logs of the other owners.
	logsGaps        // A replica knows which ids its log lacks, and fetches them in the background.
	pinsUntilLogged // The key keeps an id until a majority of the owners have logged it.
)

type verdict uint8

// The highest verdict among the replies decides.
const (
	isNew verdict = iota
	mayHaveForgotten
	wasApplied
)

// attempt is an attempt between its read and its commit.
type attempt struct {
	isWaiting     bool
	isRetry       bool
	followsQuorum bool  // for noCopyAfterQuorum
	since         era   // no copy is older; never means that the node cannot tell
	claim         uint8 // the bit of its own claim
	base          dots  // the merged records of the read
}

// judge returns what a node says about the write and its own record.
func (m *model) judge(s *state, n *node, since era) verdict {
	shown := m.shown(s, n.record)
	switch {
	case (shown|n.remembered)&n.record&s.copies != 0:
		return wasApplied
	case m.follows(logsGaps) && n.record&^n.remembered != 0:
		return mayHaveForgotten
	case since == never:
		return isNew
	case n.reapedAt >= since, m.follows(sharesReaping) && s.reapedAt >= since:
		return mayHaveForgotten
	}

	keyHasForgotten := (n.record&^shown)>>s.writesBefore[since] != 0
	memoryIsIncomplete := n.doubtedAt >= since
	if keyHasForgotten && memoryIsIncomplete {
		return mayHaveForgotten
	}
	return isNew
}

func (m *model) isNumbered() bool { return m.id == timedID || m.id == numberedID }

func (m *model) mustClaim(isAttempt1 bool) bool {
	isExempt := m.id == timedID || isAttempt1 && m.follows(exemptsAttempt1)
	return m.follows(claimsIDs) && !isExempt
}

// expectsRetry reports whether an attempt is allowed a read even on a healthy cluster.
func (m *model) expectsRetry(isAttempt1 bool) bool { return m.id != unnumberedID && !isAttempt1 }

// readsFirst reports whether an attempt asks other nodes before the node n applies it.
func (m *model) readsFirst(s *state, n *node, isAttempt1 bool) bool {
	hasLoggedGap := m.follows(logsGaps) && n.record&^n.remembered != 0
	return hasLoggedGap || m.isEarly(s) || m.mustClaim(isAttempt1) || m.expectsRetry(isAttempt1) && m.follows(readsMajority)
}

// claim stores the attempt's claim on all owners but one, and dates the attempt by their earliest claim.
func (m *model) claim(s *state, a *attempt, unreached int) {
	s.advanceTime()
	a.claim = 1 << s.now

	var found uint8
	for i := range owners {
		if i != unreached {
			s.nodes[i].claims |= a.claim
			found |= s.nodes[i].claims
		}
	}

	// If the claims are read and written in parallel, an attempt can miss another that has not committed yet.
	for i := range s.nodes {
		if !m.follows(refusesClaimed) {
			found &^= s.nodes[i].waiting.claim
		}
	}

	a.since = era(bits.TrailingZeros8(found))
	a.isRetry = a.since < s.now
}

func (m *model) isEarly(s *state) bool {
	return m.id == timedID && s.now < idTime && m.follows(claimsEarlyIDs)
}

// claimEarly dates an attempt of a timed id by the claims of all owners but one, and stores its own claim there if it is early.
func (m *model) claimEarly(s *state, a *attempt, unreached int) {
	if !m.isEarly(s) {
		a.since = idTime
	}

	for i := range owners {
		if i != unreached && s.nodes[i].claims != 0 {
			a.since, a.isRetry = periodStart, true
		}
		if i != unreached && m.isEarly(s) {
			s.nodes[i].claims = 1 << periodStart
		}
	}
}

// release withdraws the claim of an attempt that has certainly stored nothing.
func (s *state) release(a attempt) {
	for i := range s.nodes {
		s.nodes[i].claims &^= a.claim
	}
}

// begin runs an attempt up to its commit, and reports whether it may proceed. Its read misses one owner.
func (m *model) begin(s *state, at, unreached int, isAttempt1 bool) (attempt, bool) {
	a := attempt{isWaiting: true, isRetry: m.isNumbered() && !isAttempt1}
	a.followsQuorum = s.isOnMajority(func(n *node) bool { return n.record&s.copies != 0 })

	switch {
	case m.mustClaim(isAttempt1):
		m.claim(s, &a, unreached)
		if a.isRetry && m.follows(refusesClaimed) {
			return a, false
		}
		if m.follows(distrustsRetries) {
			a.since = periodStart
		}
	case m.isEarly(s), m.id == timedID && a.isRetry && m.follows(readsEarlyClaims):
		m.claimEarly(s, &a, unreached)
	case m.id == timedID && s.now < idTime:
		if a.isRetry || m.follows(refusesFutureIDs) {
			return a, false
		}
	case m.id == timedID && (a.isRetry || m.follows(judgesFirstAttempt)):
		a.since = idTime
	}
	if !m.readsFirst(s, &s.nodes[at], isAttempt1) {
		return a, true
	}

	highest := isNew
	for i := range owners {
		if i != unreached {
			highest = max(highest, m.judge(s, &s.nodes[i], a.since))
			a.base |= s.nodes[i].record
		}
	}
	return a, highest == isNew
}

// commit applies an attempt unless the storing node objects, and reports whether it did.
func (m *model) commit(s *state, at int, a attempt) bool {
	n := &s.nodes[at]
	own := m.judge(s, n, a.since) // This precedes the merge of the base, whose owners have vouched for it.
	if own == wasApplied || own == mayHaveForgotten && m.follows(judgesAtCommit) {
		return false
	}

	m.merge(s, at, a.base, false)
	if n.record&s.copies != 0 || s.hasReapedCopy {
		s.broken |= noRepeat
	}
	if firstCopy := s.copies & -s.copies; firstCopy != 0 && n.record&^s.copies > firstCopy {
		s.broken |= sparesLaterWrites
	}
	if a.followsQuorum {
		s.broken |= noCopyAfterQuorum
	}

	dot := m.write(s, at, true)
	if m.follows(pinsUntilLogged) || a.isRetry && m.follows(keepsRetries) {
		s.pinned |= dot
	}
	return true
}

// mustAccept reports whether the laws for first attempts apply to an attempt that arrives in the state s.
func (m *model) mustAccept(s *state, at int, isAttempt1 bool) bool {
	isFirst := !s.hasAttempt && (isAttempt1 || m.id != timedID)
	isIDFresh := s.now == idTime && s.writesBefore[idTime] == s.writes && s.reapedAt < idTime
	hasUsableID := m.id != timedID || isIDFresh || m.allows(slowClock)
	return isFirst && hasUsableID && at != fallback && m.isHealthy(s)
}
