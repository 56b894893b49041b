package quorum

import (
	"strings"
	"testing"

	"cartwheel/internal/base/attempt"
)

// These tables test whether a write reads. Removing any one term of a rule fails at least one row.

// setFacts sets the facts that the words name.
func setFacts(t *testing.T, words string, facts map[string]*bool) {
	t.Helper()
	for word := range strings.FieldsSeq(words) {
		fact, ok := facts[word]
		if !ok {
			t.Fatalf("unknown fact %q", word)
		}
		*fact = true
	}
}

func parseReceivedWrite(t *testing.T, words string) (w ReceivedWrite) {
	setFacts(t, words, map[string]*bool{
		"context": &w.HasContext, "condition": &w.HasConditions, "id": &w.HasRequestID, "idempotency-key": &w.HasIdempotencyKey,
		"v1": &w.AsksToReplace, "context-required": &w.LacksRequiredContext, "generated": &w.IsKeyGenerated,
		"lww": &w.IsLastWriteWins, "typed": &w.HasDataType, "removal": &w.IsRemoval, "session": &w.HasSessionWrites,
		"retry": &w.IsCertainRetry, "applied": &w.WasApplied,
	})
	return w
}

func TestReasonsForPut(t *testing.T) {
	for facts, want := range map[string]ReadReasons{
		"":                           0,
		"id":                         0,
		"v1":                         ForReplacement,
		"v1 id":                      ForReplacement | ForRetry,
		"v1 id context":              0,
		"v1 id generated":            0,
		"id generated retry":         ForRetry,
		"generated retry":            0,
		"id retry":                   0,
		"v1 condition":               ForReplacement | ForCondition,
		"context idempotency-key":    ForRetry,
		"generated idempotency-key":  ForRetry,
		"condition":                  ForCondition,
		"condition generated":        0,
		"context-required":           ForMissingContext,
		"context-required generated": 0,

		"id context applied": ForRetry,
	} {
		if got := parseReceivedWrite(t, facts).ReasonsForPut(); got != want {
			t.Errorf("a put with %q has the reasons %b, want %b", facts, got, want)
		}
	}
}

func TestIdempotencyKeyKeepsItsStricterRulesInAPost(t *testing.T) {
	if parseReceivedWrite(t, "id generated retry idempotency-key").MayRepeatPost() {
		t.Error("a POST with an idempotency key may be stored without an owner")
	}
}

func TestReasonsForDelete(t *testing.T) {
	for facts, want := range map[string]ReadReasons{
		"":                         ForDeletion,
		"id":                       ForDeletion | ForRetry,
		"context":                  0,
		"context id":               0,
		"context lww":              0,
		"context id lww":           ForRetry,
		"context idempotency-key":  ForRetry,
		"context condition":        ForCondition,
		"typed id":                 ForDeletion,
		"typed id context applied": ForRetry,
		"typed id condition":       ForDeletion | ForCondition | ForRetry,
	} {
		if got := parseReceivedWrite(t, facts).ReasonsForDelete(); got != want {
			t.Errorf("a delete with %q has the reasons %b, want %b", facts, got, want)
		}
	}
}

func TestNeedsSessionRead(t *testing.T) {
	for facts, want := range map[string]bool{"removal": false, "session": false, "removal session": true} {
		if got := parseReceivedWrite(t, facts).NeedsSessionRead(); got != want {
			t.Errorf("an update with %q: got %t, want %t", facts, got, want)
		}
	}
}

func TestMustReadAgain(t *testing.T) {
	majority := Receipt{Primaries: 2, N: 3}
	for _, test := range []struct {
		name  string
		why   ReadReasons
		first GetResult
		want  bool
	}{
		{"the owners differ", ForRetry, GetResult{Receipt: majority}, true},
		{"the owners agree", ForRetry, GetResult{Receipt: majority, Unanimous: true}, false},
		{"the put has no id", 0, GetResult{Receipt: majority}, false},
		{"the other attempt was found", ForRetry, GetResult{Receipt: majority, Did: true}, false},
		{"half of the owners have replied", ForRetry, GetResult{Receipt: Receipt{Primaries: 2, N: 4}}, false},
	} {
		plan := ReadPlan{Reasons: ForReplacement | test.why}
		if got := plan.MustReadAgain(test.first); got != test.want {
			t.Errorf("%s: got %t, want %t", test.name, got, test.want)
		}
	}
}

// parseRoutedWrite returns a first attempt with W=2 that a healthy owner has received, changed by the words.
func parseRoutedWrite(t *testing.T, words string) (w routedWrite) {
	var isRetry, isUnnumbered, needsOneReplica, isNoOwner, isAlone bool
	setFacts(t, words, map[string]*bool{
		"retry": &isRetry, "unnumbered": &isUnnumbered, "w=1": &needsOneReplica, "non-owner": &isNoOwner, "alone": &isAlone,
		"id": &w.hasRequestID, "lww": &w.isLastWriteWins,
		"update": &w.isUpdate, "removal": &w.isRemoval, "repeat": &w.isRepeat, "prechecked": &w.hasReadMajority,
		"forwarded": &w.wasForwarded, "passed-on": &w.passesOn, "store-asks": &w.storeAsksRead,
		"interrupted": &w.wasInterrupted, "cut-off": &w.appearsCutOff, "marked": &w.hasRetryMarker,
	})

	w.needsTwoReplicas = !needsOneReplica
	w.mayStoreHere = !isNoOwner
	w.hasPeers = !isAlone

	switch {
	case isRetry:
		w.attempt = attempt.CertainRetry
	case isUnnumbered:
		w.attempt = attempt.PossibleRetry
	default:
		w.attempt = attempt.First
	}
	return w
}

func TestReadsOfTheCoordinator(t *testing.T) {
	for facts, want := range map[string]ReadReasons{
		"id":                  0,
		"id unnumbered":       0,
		"id retry":            forReachability,
		"id retry forwarded":  0,
		"id retry prechecked": 0,
		"id cut-off":          forReachability,
		"cut-off":             0,

		"lww id":                         0,
		"lww id unnumbered":              0,
		"lww retry":                      0,
		"lww id retry":                   forReachability | forOverwrite,
		"lww id retry non-owner":         forReachability,
		"lww id retry update":            forReachability | forUpdate,
		"lww id forwarded marked":        forOverwrite,
		"lww id forwarded marked repeat": forRepeat,

		"interrupted":                   0,
		"interrupted lww":               forInterruption,
		"interrupted id":                forReachability | forInterruption,
		"interrupted id forwarded":      forReachability | forInterruption,
		"interrupted id prechecked":     forReachability | forInterruption,
		"interrupted id w=1":            forInterruption,
		"interrupted id w=1 non-owner":  forReachability | forInterruption,
		"interrupted id w=1 alone":      0,
		"interrupted id update removal": forReachability | forRemoval,

		"id update":                      0,
		"id update unnumbered":           0,
		"id update retry forwarded":      forUpdate,
		"id update retry passed-on":      forReachability,
		"id update retry non-owner":      forReachability,
		"id update passed-on store-asks": forUpdate,

		"id update removal":                      forRemoval,
		"id update removal passed-on":            0,
		"id update removal passed-on store-asks": forRemoval,

		"id retry forwarded repeat":                forRepeat,
		"id retry forwarded repeat update":         forRepeat,
		"id retry forwarded repeat update removal": forRepeat | forRemoval,
	} {
		w := parseRoutedWrite(t, facts)

		var got ReadReasons
		for reason, applies := range map[ReadReasons]bool{
			forReachability: w.needsReachabilityCheck(),
			forInterruption: w.needsCatchUp(),
			forOverwrite:    w.needsOverwriteRead(),
			forRepeat:       w.needsRepeatRead(),
			forRemoval:      w.needsRemovalRead(),
			forUpdate:       w.needsUpdateRead(),
		} {
			if applies {
				got |= reason
			}
		}

		if got != want {
			t.Errorf("a write with %q has the reads %b, want %b", facts, got, want)
		}
	}
}

func TestReadsThatTheReceiverMakesAgain(t *testing.T) {
	for facts, want := range map[string]bool{"lww id retry": true, "lww id retry interrupted": false, "id retry": false} {
		if got := parseRoutedWrite(t, facts).isReadAgainByReceiver(); got != want {
			t.Errorf("a write with %q: got %t", facts, got)
		}
	}
}

func TestAcceptsOneReplica(t *testing.T) {
	for _, test := range []struct {
		options         Options
		owner, fallback bool
	}{
		{Options{W: 1, DW: 1, NodeConfirms: 1, Sloppy: true}, true, true},
		{Options{Sloppy: true}, true, true},
		{Options{W: 1}, true, false},
		{Options{W: 1, PW: 1, Sloppy: true}, true, false},
		{Options{W: 2, Sloppy: true}, false, false},
		{Options{W: LevelLocalQuorum, Sloppy: true}, false, false},
		{Options{W: 1, DW: 2, Sloppy: true}, false, false},
		{Options{W: 1, PW: 2, Sloppy: true}, false, false},
		{Options{W: 1, NodeConfirms: 2, Sloppy: true}, false, false},
	} {
		w := PlannedWrite{Options: test.options}
		if owner, fallback := w.AcceptsOneReplica(true), w.AcceptsOneReplica(false); owner != test.owner || fallback != test.fallback {
			t.Errorf("%+v: got %t for an owner, and %t for a fallback node", test.options, owner, fallback)
		}
	}
}

func TestReceiptOfOneReplica(t *testing.T) {
	read := Receipt{Replicas: 3, Primaries: 2, Fallbacks: 1, N: 5, Ring: 7, Lossy: true, Zones: "east:3"}

	for isOwner, want := range map[bool]Receipt{
		true:  {Replicas: 1, Primaries: 1, N: 5, Ring: 7, Lossy: true},
		false: {Replicas: 1, Fallbacks: 1, N: 5, Ring: 7, Lossy: true},
	} {
		if got := read.OfOneReplica(isOwner); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}
