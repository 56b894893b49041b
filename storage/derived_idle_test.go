package storage

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/testkit/longtest"
)

// Every read of the database allocates, so the tests in this file take a call without allocations as one without a read.

func TestIdleChangeLogIsScannedOnlyWhenItsOldestEntryIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := maintainDerived(t, mustOpen(t, smallConfig(t.TempDir())))
		replaceValue(t, s, "a", "1")
		replaceValue(t, s, "b", "1")
		replaceValue(t, s, "c", "1")
		log, changes := loggedChanges(t, s)

		trim := func(before uint64, maxBytes int64) {
			if _, err := s.TrimChangeLog(testScope, time.UnixMicro(int64(before)), maxBytes); err != nil {
				t.Fatal(err)
			}
		}
		for _, step := range []struct {
			name     string
			before   uint64
			maxBytes int64
			want     []LoggedChange
		}{
			{"nothing is due", changes[0].Sequence, log.Bytes, changes},
			{"an entry is too old", changes[0].Sequence + 1, math.MaxInt64, changes[1:]},
			{"the log is too large", 0, log.Bytes / 3, changes[2:]},
			{"all entries are too old", log.End + 1, math.MaxInt64, nil},
		} {
			trim(step.before, step.maxBytes)
			if _, got := loggedChanges(t, s); !slices.Equal(got, step.want) {
				t.Errorf("%s: the log has %v, want %v", step.name, got, step.want)
			}
			if n := testing.AllocsPerRun(100, func() { trim(step.before, step.maxBytes) }); n > 0 {
				t.Errorf("%s: each further trim allocates %v times", step.name, n)
			}
		}
	})
}

// secondPrefix encodes a second in two printable bytes, so that it can be a word of wordRules. The last byte has 64 values.
func secondPrefix(second int) string {
	return string([]byte{byte('0' + second/64), byte('0' + second%64)})
}

func entriesOfSecond(second int) DueEntries {
	return DueEntries{Index: wordIndex, Prefix: secondPrefix(second), NameIfDue: func(key string) string { return key }}
}

// Writes come so rarely that the store often looks ahead, and some are for a second that it has found empty.
func TestExpiryIsLoggedInItsSecondAfterIdleTimes(t *testing.T) {
	s := maintainDerived(t, mustOpen(t, smallConfig(t.TempDir())))
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	isDue := map[int]bool{}

	for second := range 2000 {
		if random.IntN(30) == 0 {
			expiry := second + random.IntN(1<<random.IntN(8))
			replaceValue(t, s, copyName(second), secondPrefix(expiry))
			isDue[expiry] = true
		}

		before, _, _ := s.ChangeLog(testScope)
		if _, err := s.LogExpiries(entriesOfSecond(second)); err != nil {
			t.Fatal(err)
		}
		if after, _, _ := s.ChangeLog(testScope); (after.End > before.End) != isDue[second] {
			t.Fatalf("second %d: an expiry is due: %v, but the log's end has gone from %d to %d", second, isDue[second], before.End, after.End)
		}
	}
}

func TestIdleIndexOfExpiriesIsRarelySearched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := maintainDerived(t, mustOpen(t, smallConfig(t.TempDir())))
		replaceValue(t, s, "k", secondPrefix(63))

		for second := range 63 {
			due := entriesOfSecond(second)
			n := testing.AllocsPerRun(10, func() {
				if _, err := s.LogExpiries(due); err != nil {
					t.Fatal(err)
				}
			})
			if second > 1 && n > 0 {
				t.Fatalf("the search of second %d allocates %v times", second, n)
			}
		}
	})
}

func TestSearchesDuringASlowCommitDoNotHideItsExpiry(t *testing.T) {
	var duringCommit atomic.Pointer[func()]
	h := defaultHooks()
	commit := h.Commit
	h.Commit = func(txn *badger.Txn, at uint64) error {
		if search := duringCommit.Swap(nil); search != nil {
			(*search)()
		}
		return commit(txn, at)
	}
	s := maintainDerived(t, mustOpenHooked(t, smallConfig(t.TempDir()), h))

	duringCommit.Store(new(func() {
		for second := range 40 {
			if _, err := s.LogExpiries(entriesOfSecond(second)); err != nil {
				t.Error(err)
			}
		}
	}))
	replaceValue(t, s, "k", secondPrefix(50))

	_, err := s.LogExpiries(entriesOfSecond(50))
	if _, changes := loggedChanges(t, s); err != nil || len(changes) != 2 {
		t.Errorf("the log has %v, want the write and its expiry; error: %v", changes, err)
	}
}
