package register

import (
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// The nodes a, b and c own the key at first.
const (
	nodeA = iota
	nodeB
	nodeC
	nodeD
	nodeE
	anywhere = -1 // a read without a round runs on any node
)

// attempt is one node's work on one request, or on a batch of requests.
type attempt struct {
	requests   []int
	node       int
	repeats    uint8 // how often the node may start again, as it does after a refusal
	after      set   // the attempts that have to start before this one
	readsFirst bool  // the node may try to answer by a read
	retry      bool  // the attempt is known to be a retry
	superseded bool  // a retry has been sent, so the refusal of this attempt does not count
	lateClock  bool  // the initial value has expired on this node's clock

	timed bool          // the attempt is the client's retry with a timed id
	age   time.Duration // how long after the first attempt that retry arrives
}

func at(node int, requests ...int) attempt { return attempt{node: node, requests: requests} }

func (a attempt) twice() attempt               { a.repeats = 1; return a }
func (a attempt) following(i ...int) attempt   { a.after = setOf(i...); return a }
func (a attempt) readingFirst() attempt        { a.readsFirst = true; return a }
func (a attempt) asRetry() attempt             { a.retry = true; return a }
func (a attempt) asSupersededAttempt() attempt { a.superseded = true; return a }
func (a attempt) withLateClock() attempt       { a.lateClock = true; return a }

func (a attempt) asTimedRetry(age time.Duration) attempt {
	a.retry, a.timed, a.age = true, true, age
	return a
}

type scenario struct {
	large    bool // only the long tests search the scenario with all rules
	requests []operation
	attempts []attempt
	// start has a letter for each of a, b and c: "-" for no record, "v" for the initial value, "H" for its holder, "t" for a
	// tombstone, and "F" for the initial value on a node with a high floor.
	start string

	expires        bool // the initial value has an expiry time
	tinyTable      bool // the request table has one entry of each kind
	crashes        bool // one proposer may crash between sending a proposal and syncing it
	slowStore      bool // other steps may come between a holder's peek and its proposal
	placeholders   set  // the nodes on which placeholders may appear and vanish
	otherKeys      set  // the nodes on which another key may change the store-wide promises, once on each
	losesDisk      bool // a may lose its disk once
	coarseRecovery bool // a's recovery takes one step for the floors and one for the copies
	nextOwners     set  // the owners after a membership change, if there is one
	forceRemoved   set  // the owners from which the next owners do not copy
	reaps          bool
	restores       bool // the key may be restored once from a backup into an empty cluster

	// firstWorld sets these fields.
	firstState  stateID
	firstStores [maxNodes]store
}

var initialBallot, tombstoneBallot = StartOfRound(1) + 1, StartOfRound(2) + 1

func (m *model) firstWorld() (w world) {
	m.nodes = len((firstOwners | m.nextOwners).members())
	m.placements = [...]placement{newPlacement(firstOwners, 0), newPlacement(firstOwners, m.nextOwners), newPlacement(m.nextOwners, 0)}
	m.intern(State{})
	for n, letter := range m.start {
		s := State{Ballot: initialBallot, Version: uint64(initialBallot), Value: &Value{Body: []byte{byte(initialValue)}}}
		if m.expires {
			s.Value.Expiry = expiryTime.UnixMilli()
		}
		if letter == 't' {
			s = State{Ballot: tombstoneBallot, Version: uint64(tombstoneBallot)}
		}
		if letter != '-' {
			m.firstState = m.intern(s)
			m.accept(&w, n, m.firstState)
			w.stores[n].holder = letter == 'H'
			w.send(m.firstState)
		}
		if letter == 'F' {
			w.stores[n].raiseFloor(5)
		}
	}
	m.firstStores, w.history = w.stores, m.internHistory(history{})
	return w
}

type ops = []operation

var (
	replaceC  = setOf(nodeA, nodeB, nodeD)
	replaceBC = setOf(nodeA, nodeD, nodeE)
)

var scenarios = map[string]scenario{
	"two creators": {requests: ops{opCreate, opCreate}, attempts: []attempt{at(nodeA, 0).twice(), at(nodeB, 1)}},
	"creators and a reader": {requests: ops{opCreate, opCreate, opGet},
		attempts: []attempt{at(nodeA, 0), at(nodeB, 1), at(anywhere, 2)}},
	"holder reads": {requests: ops{opGet, opSwap}, start: "Hvv", attempts: []attempt{at(nodeA, 0), at(nodeB, 1)}},
	"holder crashes": {requests: ops{opSwap, opSwap}, start: "Hvv", crashes: true,
		attempts: []attempt{at(nodeA, 0), at(nodeA, 1).following(0)}},
	"slow store": {requests: ops{opSwap, opSwap, opPut}, start: "Hvv", slowStore: true,
		attempts: []attempt{at(nodeA, 0), at(nodeA, 1, 2)}},
	"batch": {requests: ops{opSwap, opSwap, opPut, opPut}, start: "Hvv",
		attempts: []attempt{at(nodeA, 0, 1).twice(), at(nodeB, 2, 3)}},
	"expiry": {requests: ops{opGet, opSwap, opGet}, start: "Hvv", expires: true,
		attempts: []attempt{at(nodeB, 0).withLateClock().readingFirst(), at(nodeA, 1), at(anywhere, 2)}},
	"read after a proposal": {requests: ops{opCreate, opDelete}, start: "Hvv",
		attempts: []attempt{at(nodeA, 0).twice().readingFirst(), at(nodeA, 1)}},
	"failover": {requests: ops{opCreate, opDelete}, start: "Hvv",
		attempts: []attempt{at(nodeB, 0).asSupersededAttempt(), at(nodeC, 0).asRetry().readingFirst(), at(nodeA, 1)}},
	"tiny table": {requests: ops{opSwap, opPut, opGet}, start: "Hvv", tinyTable: true,
		attempts: []attempt{at(nodeA, 0).twice(), at(nodeB, 1), at(anywhere, 2)}},
	"delayed retry": {requests: ops{opPut, opPut}, start: "Hvv", tinyTable: true,
		attempts: []attempt{at(nodeA, 0).asSupersededAttempt(), at(nodeB, 0).asRetry(), at(nodeA, 1)}},
	"delayed first attempt": {requests: ops{opPut, opPut}, start: "Hvv", tinyTable: true,
		attempts: []attempt{at(nodeB, 0).asSupersededAttempt(), at(nodeA, 0).asRetry(), at(nodeA, 1).asRetry()}},
	"placeholders": {requests: ops{opCreate, opCreate}, placeholders: firstOwners, attempts: []attempt{at(nodeA, 0), at(nodeB, 1)}},
	"other keys": {requests: ops{opCreate, opCreate}, placeholders: setOf(nodeC), otherKeys: setOf(nodeC),
		attempts: []attempt{at(nodeA, 0), at(nodeB, 1)}},
	"other keys and a holder": {requests: ops{opSwap, opSwap}, start: "Hvv", otherKeys: setOf(nodeA, nodeC),
		attempts: []attempt{at(nodeA, 0), at(nodeB, 1)}},
	"lost vote": {requests: ops{opSwap, opSwap}, start: "vHv", losesDisk: true, crashes: true,
		attempts: []attempt{at(nodeB, 0), at(nodeC, 1)}},
	"lost proposal": {requests: ops{opSwap, opGet}, start: "H-v", losesDisk: true,
		attempts: []attempt{at(nodeA, 0), at(anywhere, 1)}},
	"lost proposal and other keys": {requests: ops{opSwap, opGet}, start: "H-v", losesDisk: true, otherKeys: setOf(nodeB),
		attempts: []attempt{at(nodeA, 0), at(anywhere, 1)}},
	"lost floor": {requests: ops{opSwap, opSwap}, start: "Fvv", losesDisk: true, coarseRecovery: true,
		attempts: []attempt{at(nodeB, 0), at(nodeA, 1).following(0)}},
	"one new owner": {requests: ops{opSwap, opGet}, start: "-vH", nextOwners: replaceC, attempts: []attempt{at(nodeC, 0), at(anywhere, 1)}},
	"reaping a delete": {requests: ops{opDelete, opSwap}, start: "Hvv", reaps: true,
		attempts: []attempt{at(nodeA, 0).twice(), at(nodeB, 1)}},
	"reaping and creators": {requests: ops{opCreate, opCreate}, start: "ttt", reaps: true, attempts: []attempt{at(nodeA, 0), at(nodeB, 1)}},
	"timed retry": {requests: ops{opPut, opPut}, start: "Hvv", tinyTable: true,
		attempts: []attempt{at(nodeA, 0).asSupersededAttempt(), at(nodeA, 1), at(nodeB, 0).asTimedRetry(2 * time.Minute)}},
	"put after reaping": {requests: ops{opPut, opDelete}, start: "Hvv", reaps: true,
		attempts: []attempt{at(nodeA, 0).asSupersededAttempt(), at(nodeA, 1), at(nodeB, 0).asTimedRetry(entryLife).following(0, 1)}},
	"swap after reaping": {requests: ops{opSwap, opGet, opDelete}, start: "Hvv", reaps: true,
		attempts: []attempt{at(nodeA, 0).asSupersededAttempt(), at(nodeA, 1, 2), at(nodeB, 0).asTimedRetry(entryLife).following(0, 1)}},
	"put after a restore": {requests: ops{opPut, opPut}, start: "Hvv", restores: true,
		attempts: []attempt{at(nodeA, 0).asSupersededAttempt(), at(nodeA, 1), at(nodeB, 0).asTimedRetry(time.Second).following(0, 1)}},
	"swap after a restore": {requests: ops{opSwap}, start: "Hvv", restores: true,
		attempts: []attempt{at(nodeA, 0).asSupersededAttempt(), at(nodeB, 0).asTimedRetry(time.Second).following(0)}},

	"race": {large: true, requests: ops{opCreate, opCreate, opGet},
		attempts: []attempt{at(nodeA, 0).twice(), at(nodeB, 1).twice(), at(anywhere, 2)}},
	"three proposers": {large: true, requests: ops{opPut, opSwap, opDelete, opGet}, start: "Hvv",
		attempts: []attempt{at(nodeA, 0), at(nodeB, 1), at(nodeC, 2), at(anywhere, 3)}},
	"holder": {large: true, requests: ops{opPut, opGet, opSwap, opGet}, start: "Hvv", crashes: true,
		attempts: []attempt{at(nodeA, 0), at(nodeA, 1), at(nodeB, 2), at(anywhere, 3)}},
	"again": {large: true, requests: ops{opCreate, opDelete, opSwap}, start: "Hvv",
		attempts: []attempt{at(nodeA, 0).twice().readingFirst(), at(nodeA, 1), at(nodeB, 2).twice()}},
	"retry": {large: true, requests: ops{opCreate, opDelete, opGet}, start: "Hvv",
		attempts: []attempt{at(nodeB, 0).asSupersededAttempt(), at(nodeC, 0).asRetry().readingFirst(), at(nodeA, 1), at(anywhere, 2)}},
	"table": {large: true, requests: ops{opSwap, opPut, opGet}, start: "Hvv", tinyTable: true,
		attempts: []attempt{at(nodeA, 0).twice(), at(nodeB, 1).twice(), at(anywhere, 2)}},
	"stamps": {large: true, requests: ops{opCreate, opDelete, opPut}, start: "Hvv", tinyTable: true,
		attempts: []attempt{at(nodeB, 0).asSupersededAttempt(), at(nodeA, 0).asRetry(), at(nodeA, 1).asRetry(), at(nodeA, 2)}},
	"disk": {large: true, requests: ops{opSwap, opSwap, opGet}, start: "vHv", losesDisk: true, crashes: true,
		attempts: []attempt{at(nodeB, 0), at(nodeC, 1), at(anywhere, 2)}},
	"disk of a proposer": {large: true, requests: ops{opSwap, opSwap, opGet}, start: "H-v", losesDisk: true,
		attempts: []attempt{at(nodeA, 0), at(nodeB, 1), at(anywhere, 2)}},
	"disk and placeholders": {large: true, requests: ops{opCreate, opCreate}, losesDisk: true,
		placeholders: setOf(nodeA), otherKeys: setOf(nodeB), attempts: []attempt{at(nodeB, 0), at(nodeC, 1)}},
	"replace": {large: true, requests: ops{opSwap, opSwap, opGet}, start: "-vH", nextOwners: replaceC,
		attempts: []attempt{at(nodeC, 0), at(nodeA, 1), at(anywhere, 2)}},
	"replace two": {large: true, requests: ops{opSwap, opSwap}, start: "-vH", nextOwners: replaceBC,
		attempts: []attempt{at(nodeC, 0), at(nodeD, 1)}},
	"holder stays": {large: true, requests: ops{opSwap, opSwap}, start: "H-v", nextOwners: replaceBC, crashes: true,
		attempts: []attempt{at(nodeA, 0), at(nodeD, 1)}},
	"force-removed": {large: true, requests: ops{opSwap, opSwap}, start: "-vH", nextOwners: replaceBC, forceRemoved: setOf(nodeC),
		attempts: []attempt{at(nodeC, 0), at(nodeD, 1)}},
	"reap": {large: true, requests: ops{opDelete, opSwap, opCreate, opGet}, start: "Hvv", reaps: true,
		attempts: []attempt{at(nodeA, 0), at(nodeB, 1), at(nodeC, 2).following(0), at(anywhere, 3).following(0)}},
	"reap and create": {large: true, requests: ops{opCreate, opCreate, opGet}, start: "ttt", reaps: true, placeholders: setOf(nodeC),
		attempts: []attempt{at(nodeA, 0), at(nodeB, 1), at(anywhere, 2)}},
	"disk and replace": {large: true, requests: ops{opSwap, opSwap}, start: "v-H", losesDisk: true, coarseRecovery: true, nextOwners: replaceC,
		attempts: []attempt{at(nodeC, 0), at(nodeD, 1)}},
	"disk and reap": {large: true, requests: ops{opCreate, opCreate}, start: "ttt", losesDisk: true, reaps: true,
		attempts: []attempt{at(nodeB, 0), at(nodeC, 1)}},
	"reap and replace": {large: true, requests: ops{opCreate}, start: "ttt", reaps: true, nextOwners: replaceBC,
		attempts: []attempt{at(nodeD, 0).twice()}},
}

// A rule is a part of the protocol that a search can leave out.
type rule uint8

const (
	noRule rule = iota
	promiseOnce
	readNeedsSameBallot
	readNeedsClean
	refusalIsChosen
	holderIsNoLeader
	restartEndsHolding
	checkHeld
	batchIsSequential
	versionPerWrite
	expiryIsWrite
	lookInTable
	proposedNeedsRound
	recordRefusal
	earlierRefusalIsIgnored
	proposedIsForgotten
	retryIsForgotten
	overtakenAttemptIsForgotten
	versionProofNeedsTable
	placeholderKeepsPromise
	placeholderInheritsPromise
	dropKeepsPlaceholderPromise
	droppedOnlyRises
	floorOnlyRises
	recoverBeforeVoting
	recoverFromAll
	anyFloor
	othersFloors
	uncleanDuringRecovery
	ownPromise
	jointPrepare
	jointAccept
	jointRead
	drainOldRing
	copyFromAll
	nextOwnersFloors
	dropKeepsPromise
	dropKeepsLaterPromise
	reapOnlyClean
	gracePeriod
	keepTombstoneForRetries
	sinceComesFromID
	oldRetryIsForgotten
	oldRefusalIsUnknown
	restoreForgetsStamps
	restoreForgetsVersions
	ruleCount

	ownFloor // not needed; see TestOwnFloorIsRedundant
)

// variants says what happens in place of each rule, and which scenario then fails.
var variants = [ruleCount]struct{ instead, scenario string }{
	promiseOnce:                 {"a round is promised twice", "two creators"},
	readNeedsSameBallot:         {"a read returns the highest state of a majority", "creators and a reader"},
	readNeedsClean:              {"a read counts replicas that are not clean", "creators and a reader"},
	refusalIsChosen:             {"a refusal needs only the prepare", "two creators"},
	holderIsNoLeader:            {"a holder answers from its own state", "holder reads"},
	restartEndsHolding:          {"a holder survives a restart", "holder crashes"},
	checkHeld:                   {"the store does not check what a holder has built on", "slow store"},
	batchIsSequential:           {"each request of a batch sees the same state", "batch"},
	versionPerWrite:             {"the writes of a batch share a version", "batch"},
	expiryIsWrite:               {"a read hides an expired value", "expiry"},
	lookInTable:                 {"a proposer ignores the request table", "two creators"},
	proposedNeedsRound:          {"a read refuses a request that has been proposed", "read after a proposal"},
	recordRefusal:               {"the refusal of a retry is not recorded", "failover"},
	earlierRefusalIsIgnored:     {"the refusal of an earlier attempt counts", "failover"},
	proposedIsForgotten:         {"a proposed request that has left the table is new", "tiny table"},
	retryIsForgotten:            {"a retry whose first attempt has left the table is new", "delayed retry"},
	overtakenAttemptIsForgotten: {"a first attempt whose retry has left the table is new", "delayed first attempt"},
	versionProofNeedsTable:      {"a version condition always proves that a request is new", "tiny table"},
	placeholderKeepsPromise:     {"a promise for a missing key is not stored", "placeholders"},
	placeholderInheritsPromise:  {"a copied placeholder has no promise", "placeholders"},
	dropKeepsPlaceholderPromise: {"a placeholder is reaped with its promise", "placeholders"},
	droppedOnlyRises:            {"the drop of another key lowers the promise for missing keys", "other keys"},
	floorOnlyRises:              {"another recovery lowers the floor", "lost proposal and other keys"},
	recoverBeforeVoting:         {"an owner votes at once after a loss", "lost proposal"},
	recoverFromAll:              {"a recovering owner copies from one owner", "lost proposal"},
	anyFloor:                    {"a recovery raises no floor", "lost vote"},
	othersFloors:                {"a recovery raises only its own floor", "lost proposal"},
	uncleanDuringRecovery:       {"a copy that arrives during a recovery is clean", "lost vote"},
	ownPromise:                  {"a proposer does without its own promise", "lost floor"},
	jointPrepare:                {"a prepare ignores the next owners", "replace two"},
	jointAccept:                 {"an accept ignores the next owners", "one new owner"},
	jointRead:                   {"a read ignores the next owners", "one new owner"},
	drainOldRing:                {"a round outlives its ring", "one new owner"},
	copyFromAll:                 {"the next owners copy from one owner", "one new owner"},
	nextOwnersFloors:            {"the next owners raise no floor", "holder stays"},
	dropKeepsPromise:            {"a tombstone is reaped with its promise", "reaping and creators"},
	dropKeepsLaterPromise:       {"a drop keeps only the round of the tombstone", "reaping and creators"},
	reapOnlyClean:               {"a tombstone that is not clean is reaped", "reap"},
	gracePeriod:                 {"older proposals arrive after the drop", "reaping a delete"},
	keepTombstoneForRetries:     {"a tombstone is reaped with a live request table", "reaping a delete"},
	sinceComesFromID:            {"a retry is assumed to come within a minute", "timed retry"},
	oldRetryIsForgotten:         {"an empty table proves that an old retry is new", "put after reaping"},
	oldRefusalIsUnknown:         {"an empty table proves that an old retry has failed", "swap after reaping"},
	restoreForgetsStamps:        {"the table of a restored key proves that a retry is new", "put after a restore"},
	restoreForgetsVersions:      {"the table of a restored key proves that a retry has failed", "swap after a restore"},
}

func TestEveryHistoryIsLinearizable(t *testing.T) {
	for name, s := range scenarios {
		wantNoViolation(t, name, s, noRule)
	}
}

// wantNoViolation searches a scenario in a subtest. Only the long tests search the large scenarios.
func wantNoViolation(t *testing.T, name string, s scenario, without rule) {
	if s.large && !longtest.Enabled() {
		return
	}
	t.Run(name, func(t *testing.T) {
		worlds, trace := search(&s, without)
		if t.Logf("%d states", worlds); trace != nil {
			t.Errorf("the search has found a violation:\n%s", strings.Join(trace, "\n"))
		}
	})
}

// A recovering owner raises its own floor, but safety does not depend on that if it has raised the floors of all other
// owners. Every proposal passes the store of its proposer first. That store either refuses the proposal because of its floor,
// or has the proposal in time for the recovery to copy it, and such a copy is not clean. The own floor matters where no
// other owner is left, because it keeps the versions rising.
func TestOwnFloorIsRedundant(t *testing.T) {
	for _, name := range []string{"lost vote", "lost proposal", "lost floor", "disk and reap"} {
		wantNoViolation(t, name, scenarios[name], ownFloor)
	}
}

// Run this test with -v to see the shortest trace that shows why a rule is needed.
func TestEveryRuleIsNeeded(t *testing.T) {
	longtest.LeaveToCheck(t, "it is slow and tests only the model")
	for without := noRule + 1; without < ruleCount; without++ {
		t.Run(variants[without].instead, func(t *testing.T) {
			s, ok := scenarios[variants[without].scenario]
			if !ok {
				t.Fatalf("rule %d has no scenario", without)
			}
			worlds, trace := search(&s, without)
			if t.Logf("%d states\n%s", worlds, strings.Join(trace, "\n")); trace == nil {
				t.Error("the search has found no violation")
			}
		})
	}
}
