package retrymodel

import "testing"

const (
	// timedIDs lets a retry with a timed id be applied only if nobody can have forgotten it.
	timedIDs = readsMajority | judgesAtCommit | marksGaps | marksSilentGaps | marksStart | marksEviction | sharesReaping
	// checkedClocks extends timedIDs to late first attempts and to fast clocks.
	checkedClocks = timedIDs | judgesFirstAttempt | refusesFutureIDs
	// claims gives every other id a time, so that the rules of timedIDs apply to it.
	claims = timedIDs | claimsIDs | copiesClaims
	// earlyClaims does the same for the timed ids of a fast clock.
	earlyClaims = timedIDs | claimsEarlyIDs | readsEarlyClaims | copiesClaims

	// These three designs store the ids beside each replica instead.
	plainLog  = readsMajority | logsIDs
	gapLog    = plainLog | logsGaps | judgesAtCommit
	pinnedLog = plainLog | pinsUntilLogged

	// The designs with a log must postpone reaping until the period ends, and must log the ids of contexts.
	logFaults = restarts | crashes | lateMessages | hints | newDisks | slowCommits
	allFaults = logFaults | evictions | silentMerges | reaping

	safety     = noRepeat | noCopyAfterQuorum
	firstLaws  = firstIsAccepted | firstIsFast
	walks      = 1000
	walkLength = 24
)

var (
	searchBounds = bounds{keptIDs: 1, maxWrites: 4, maxFaults: 3}
	walkBounds   = [...]bounds{{keptIDs: 1, maxWrites: 8, maxFaults: 4}, {keptIDs: 2, maxWrites: 8, maxFaults: 4}}
)

func TestDesignsKeepTheirLaws(t *testing.T) {
	for _, c := range []struct {
		name   string
		rules  rules
		id     idKind
		events events
		laws   laws
		steps  int
	}{
		{"timed ids", timedIDs, timedID, allFaults, safety | firstLaws, 5},
		{"timed ids after earlier writes", timedIDs, timedID, allFaults | earlierWrites | slowClock, safety | firstLaws, 5},
		{"checked clocks", checkedClocks, timedID, allFaults | lateAttempt1 | fastClock, noRepeat | firstLaws, 5},
		{"fast clocks", earlyClaims, timedID, allFaults&^slowCommits | fastClock, safety | firstIsAccepted, 4},
		{"kept retries while no memory is lost", timedIDs | keepsRetries, timedID, lateMessages | slowCommits | lateAttempt1, countsOnce, 5},
		{"claims", claims, idempotencyKey, allFaults, safety | firstLaws, 4},
		{"claims with an unnumbered id", claims, unnumberedID, allFaults, safety | firstIsAccepted, 3},
		{"claims with a numbered id", claims, numberedID, allFaults | lateAttempt1, safety | firstIsAccepted, 3},
		{"claims that refuse every retry", claims | refusesClaimed, idempotencyKey, allFaults, safety | firstLaws | countsOnce, 4},
		{"log with gaps", gapLog, unnumberedID, logFaults, noRepeat, 5},
		{"log with gaps while no disk is lost", gapLog, unnumberedID, restarts | lateMessages | hints, firstLaws, 5},
		{"pinned log without slow commits", pinnedLog, idempotencyKey, logFaults &^ slowCommits, safety | firstLaws, 4},
		{"pinned log while no disk is lost", pinnedLog, idempotencyKey, restarts | lateMessages | hints, countsOnce, 5},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := model{c.rules, c.id, c.events, c.laws, searchBounds}
			counterexample, states := m.search(c.steps)
			if counterexample != "" {
				t.Fatalf("a law is broken: %s", counterexample)
			}

			applied := 0
			for seed := range uint64(walks) {
				m.bounds = walkBounds[seed%2]
				counterexample, isApplied := m.walk(seed, walkLength)
				if counterexample != "" {
					t.Fatalf("seed %d breaks a law: %s", seed, counterexample)
				}
				if isApplied {
					applied++
				}
			}
			if applied < walks/2 {
				t.Errorf("only %d of %d random histories apply the write", applied, walks)
			}
			t.Logf("%d states within %d steps", states, c.steps)
		})
	}
}

// refutation is a design with a shortest history that breaks a law, among those with the given events.
type refutation struct {
	name    string
	rules   rules
	id      idKind
	events  events
	law     laws
	history string
}

func checkRefutations(t *testing.T, refutations []refutation) {
	const maxSteps = 9
	for _, r := range refutations {
		t.Run(r.name, func(t *testing.T) {
			m := model{r.rules, r.id, r.events, r.law, searchBounds}
			if got, _ := m.search(maxSteps); got == "" || got != r.history {
				t.Errorf("the shortest counterexample is %q, want %q", got, r.history)
			}
		})
	}
}

func TestTimedIDsNeedEveryRule(t *testing.T) {
	checkRefutations(t, []refutation{
		{"no majority", timedIDs &^ readsMajority, timedID, 0, noCopyAfterQuorum,
			"attempt 1 at n1; n2 merges n1; an attempt at n3"},
		{"no verdict of the storing node", timedIDs &^ judgesAtCommit, timedID, restarts, noRepeat,
			"attempt 1 at n1; n1 stores another write; n1 restarts; an attempt at n1 asks the owners except n1"},
		{"no verdict at the commit", timedIDs &^ judgesAtCommit, timedID, slowCommits, noRepeat,
			"attempt 1 at n1; n1 stores another write; an attempt at n2 asks the owners except n1, and waits; n2 merges n1; " +
				"n2 commits the attempt"},
		{"no gap rule", timedIDs &^ marksGaps, timedID, 0, noRepeat,
			"attempt 1 at n1; n1 stores another write; n2 merges n1; an attempt at n2 asks the owners except n1"},
		{"no gap rule for contexts", timedIDs &^ marksSilentGaps, timedID, silentMerges, noRepeat,
			"attempt 1 at n1; n1 stores another write; n2 gets the clock of n1 from a context; " +
				"an attempt at n2 asks the owners except n1"},
		{"no start time", timedIDs &^ marksStart, timedID, restarts, noRepeat,
			"attempt 1 at n1; n1 stores another write; n1 restarts; an attempt at n1 asks the owners except n1"},
		{"no eviction time", timedIDs &^ marksEviction, timedID, evictions, noRepeat,
			"attempt 1 at n1; n1 stores another write; n1 evicts its memory; an attempt at n1 asks the owners except n1"},
		{"no reaping rule", timedIDs &^ sharesReaping, timedID, reaping, noRepeat,
			"attempt 1 at n1; the owners converge; the key is reaped; an attempt at n1 asks the owners except n1"},
		{"reaping time only on the disks of the owners", timedIDs&^sharesReaping | notesReaping, timedID, reaping | newDisks, noRepeat,
			"attempt 1 at n1; the owners converge; the key is reaped; n1 recovers on a new disk; n2 recovers on a new disk; " +
				"an attempt at n1 asks the owners except n3"},
		{"no verdict for attempt 1", checkedClocks &^ judgesFirstAttempt, timedID, lateAttempt1, noRepeat,
			"an attempt at n1 asks the owners except n1; n1 stores another write; n2 merges n1; attempt 1 at n2"},
		{"no search for early claims", earlyClaims &^ readsEarlyClaims, timedID, fastClock, noRepeat,
			"an attempt at n1 asks the owners except n1; n1 stores another write; n2 merges n1; the time in the id comes; " +
				"an attempt at n2 asks the owners except n1"},
		{"no refusal of attempt 1 with a future id", checkedClocks &^ refusesFutureIDs, timedID, fastClock, noRepeat,
			"attempt 1 at n1; n1 stores another write; n2 merges n1; the time in the id comes; " +
				"an attempt at n2 asks the owners except n1"},
	})
}

func TestDesignsForUntimedIDsHaveTheirFlaws(t *testing.T) {
	checkRefutations(t, []refutation{
		{"plain log", plainLog, idempotencyKey, 0, noRepeat,
			"an attempt at n1 asks the owners except n1; n1 stores another write; n2 merges n1; " +
				"an attempt at n2 asks the owners except n1"},
		{"log with gaps after a lost disk", gapLog, idempotencyKey, newDisks, firstIsAccepted,
			"n1 stores another write; n1 stores another write; the owners converge; n1 recovers on a new disk; " +
				"an attempt at n1 asks the owners except n1"},
		{"pinned log without a read", pinnedLog, unnumberedID, 0, noRepeat,
			"an attempt at n1; n1 stores another write; n2 merges n1; n3 merges n1; an attempt at n3"},
		{"pinned log with a slow commit", pinnedLog, idempotencyKey, slowCommits, noRepeat,
			"an attempt at n1 asks the owners except n1; n1 stores another write; " +
				"an attempt at n2 asks the owners except n1, and waits; n3 merges n1; n2 merges n1; n2 commits the attempt"},
		{"claims add a read", claims, unnumberedID, 0, firstIsFast,
			"an attempt at n1 asks the owners except n1"},
		{"claims that a new disk lacks", claims &^ copiesClaims, idempotencyKey, newDisks, noRepeat,
			"an attempt at n1 asks the owners except n2; n1 stores another write; n3 recovers on a new disk; " +
				"an attempt at n2 asks the owners except n1"},
		{"claims without a verdict at the commit", claims &^ judgesAtCommit, idempotencyKey, slowCommits, noRepeat,
			"an attempt at n1 asks the owners except n1; n1 stores another write; " +
				"an attempt at n2 asks the owners except n1, and waits; n2 merges n1; n2 commits the attempt"},
		{"no claim for attempt 1", claims | exemptsAttempt1, numberedID, 0, noRepeat,
			"attempt 1 at n1; n1 stores another write; n2 merges n1; an attempt at n2 asks the owners except n1"},
		{"no claim for attempt 1, and no trust in retries", claims | exemptsAttempt1 | distrustsRetries, numberedID, 0, firstIsAccepted,
			"n1 stores another write; n1 stores another write; the owners converge; an attempt at n1 asks the owners except n1"},
	})
}

// In each of these histories, no node that acts can tell the two copies from two different writes.
func TestSomeExceptionsRemain(t *testing.T) {
	checkRefutations(t, []refutation{
		{"an attempt after the period", claims, idempotencyKey, periodEnds, noRepeat,
			"an attempt at n1 asks the owners except n1; n1 stores another write; the period ends; " +
				"an attempt at n1 asks the owners except n1"},
		{"an unnumbered retry without a read", gapLog, unnumberedID, 0, noCopyAfterQuorum,
			"an attempt at n1; n2 merges n1; an attempt at n3"},
		{"a late attempt 1 at a stale owner", checkedClocks, timedID, lateAttempt1, noCopyAfterQuorum,
			"an attempt at n1 asks the owners except n1; n2 merges n1; attempt 1 at n3"},
		{"a slow clock looks like a late attempt 1", checkedClocks, timedID, slowClock, firstIsAccepted,
			"n1 stores another write; n1 stores another write; the owners converge; attempt 1 at n2"},
		{"a retry meets a write that has followed a hidden copy", timedIDs, timedID, 0, sparesLaterWrites,
			"attempt 1 at n1; n2 stores another write; an attempt at n2 asks the owners except n1"},
		{"a first attempt is overtaken after its claim", earlyClaims, timedID, fastClock | slowCommits, noRepeat,
			"an attempt at n1 asks the owners except n1, and waits; an attempt at n2 asks the owners except n1; n2 stores another write; n1 merges n2; n1 commits the attempt"},
		{"both sides of a partition forget their copies", timedIDs, timedID, 0, countsOnce,
			"attempt 1 at n1; an attempt at n2 asks the owners except n1; n2 stores another write; the owners converge"},
		{"the only node that knows the first copy restarts", timedIDs | keepsRetries, timedID, restarts, countsOnce,
			"attempt 1 at n1; n1 stores another write; n1 restarts; an attempt at n2 asks the owners except n1; the owners converge"},
		{"a hint forgets the first copy", timedIDs | keepsRetries, timedID, hints, countsOnce,
			"attempt 1 at the fallback node; an attempt at n1 asks the owners except n1; " +
				"the fallback node stores another write; the fallback node hands its hint to n1; the owners converge"},
	})
}
