package storage

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

// The rejected overwrite loads only a stub, but the next write must keep the whole value.
func TestWriteOfADepartedSenderChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := mustOpen(t, withOnlyStubs(smallConfig(t.TempDir()), 4096))
		replaceValue(t, s, "k", "old")
		minted := func(vclock.Object) { t.Error("a rejected write was sent to the other replicas") }

		errs := inOneBatch(s,
			putCall(Put{Key: key("k"), Write: replacingWrite("late"), Sender: departedSender{}, Minted: minted}),
			putCall(Put{Key: key("counter"), Update: increment(1, 1), Sender: departedSender{}, Minted: minted}),
			putCall(Put{Key: key("k"), Write: blindWrite("sibling")}),
		)

		if want := []error{sender.ErrLeft, sender.ErrLeft, nil}; !slices.Equal(errs, want) {
			t.Errorf("the errors are %v, want %v", errs, want)
		}
		if s.stats.stubWrites.Load() == 0 {
			t.Error("the overwrite has not used a stub")
		}
		mustHaveValue(t, s, key("k"), "old,sibling")
		mustHaveValue(t, s, key("counter"), "")
	})
}

func TestWriteFailsIfItsBaseCannotBeMerged(t *testing.T) {
	s := openForUpdates(t)
	base := proposal(ballot(1, 1), "v")
	k := hint("owner", "k")

	for name, p := range map[string]Put{
		"put":    {Key: k, Base: &base, Write: blindWrite("v")},
		"update": {Key: k, Base: &base, Update: increment(1, 1)},
	} {
		if err := putCall(p)(s); !errors.Is(err, ErrWrongKind) {
			t.Errorf("the %s has the error %v", name, err)
		}
	}
}

func TestWriteThatItsBaseContainsIsNotAppliedAgain(t *testing.T) {
	s := openForUpdates(t)
	for _, p := range []Put{
		{Key: key("value"), Base: new(writtenBy(1, "newer")), Write: identifiedWrite(1, "replaced")},
		{Key: key("counter"), Base: new(updateElsewhere(t, 1, increment(5, 2))), Update: increment(1, 1)},
	} {
		p.InBase = true
		if err := putCall(p)(s); err != nil {
			t.Fatal(err)
		}
		if got := mustGet(t, s, p.Key); !got.Equal(*p.Base) {
			t.Errorf("the %s is %v, want only its base", p.Key.Name, got)
		}
	}
}

// identifiedWrite returns an overwrite with a request id that is no idempotency key.
func identifiedWrite(id byte, value string) vclock.Write {
	w := replacingWrite(value)
	w.RequestID = vclock.RequestID{15: id}
	return w
}

func TestStoreRecognizesRetriesThatABusyKeyHasForgotten(t *testing.T) {
	s := openForUpdates(t)
	k := key("k")
	first := identifiedWrite(1, "first")
	retried := identifiedWrite(2, "retried").Repeated()
	firstObject := mustPut(t, s, k, first)
	latest := mustPut(t, s, k, retried)
	for id := range byte(70) {
		mustPut(t, s, k, identifiedWrite(10+id, "other"))
		latest = mustPut(t, s, k, identifiedWrite(100+id, "latest").Repeated())
	}
	if latest.Replaced(first.RequestID) || latest.Replaced(retried.RequestID) {
		t.Fatal("the object still remembers the writes")
	}

	if !s.Applied(k, retried.RequestID, latest) {
		t.Error("the retried write does not count as applied")
	}

	// A replica may also receive a write only after its replacement.
	reordered := key("reordered")
	mustMerge(t, s, reordered, latest)
	mustMerge(t, s, reordered, firstObject)
	for _, k := range []Key{k, reordered} {
		mustPut(t, s, k, first)
		mustHaveValue(t, s, k, "latest")
	}

	// The other replicas compare only the id, but this store knows that the content is new.
	reused := Put{Key: k, Write: identifiedWrite(1, "different"), Base: &latest, InBase: true}
	if err := putCall(reused)(s); err != nil {
		t.Fatal(err)
	}
	mustHaveValue(t, s, k, "different")
}

func TestWriteIsNewerThanASiblingFromAFastClock(t *testing.T) {
	s := openForUpdates(t)
	fast := vclock.HybridClock{Wall: func() time.Time { return s.Now().Add(10 * time.Second) }}
	ahead := writtenBy(1, "earlier")
	ahead.Siblings[0].Time = fast.Now(0)
	mustMerge(t, s, key("k"), ahead)

	mustPut(t, s, key("k"), blindWrite("later"))
	mustHaveValue(t, s, key("k"), "earlier,later")
}

func TestDropOfACorruptRecordSparesAWriteInTheSameBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openForUpdates(t)
		k := hint("owner", "k")
		mustPut(t, s, k, blindWrite("corrupt"))
		synctest.Wait()
		flipBit(t, s, codec.RecordKey(k))

		mustRunInOneBatch(t, s, putCall(Put{Key: k, Write: blindWrite("new")}), dropCall(Drop{Key: k}))
		mustHaveValue(t, s, k, "new")
	})
}

func TestChangeIsLoggedUnlessAllItsOperationsAreUnlogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := maintainDerived(t, openForUpdates(t))
		copied := writtenBy(1, "copied")
		copyTo := func(name string) storeCall { return mergeCall(Merge{Key: key(name), Object: copied, Unlogged: true}) }
		writeTo := func(name string) storeCall { return putCall(Put{Key: key(name), Write: blindWrite("v")}) }

		mustRunInOneBatch(t, s, writeTo("a"), copyTo("a"), copyTo("b"), writeTo("b"), copyTo("moved"))
		mustRunInOneBatch(t, s, dropCall(Drop{Key: key("moved"), Digest: copied.Digest(), Unlogged: true}))

		_, changes := loggedChanges(t, s)
		if len(changes) != 2 || changes[0].Name != "a" || changes[1].Name != "b" {
			t.Errorf("the log has %+v, want the changes of a and b", changes)
		}
	})
}

func TestReplicaIsHintedUntilItsLastHintIsDropped(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	s := mustOpen(t, cfg)
	object := writtenBy(1, "v")
	hints := []Key{hint("a", "1"), hint("a", "2"), hint("b", "1"), {Hint: "a", Partition: 8, Name: "3"}}
	expectHinted := func(k Key, want bool) {
		t.Helper()
		if all, _ := s.HintedReplicas(); slices.Contains(all, HintedReplica{k.Hint, k.Partition}) != want {
			t.Errorf("the hinted replicas are %v, want %t for the replica of %+v", all, want, k)
		}
	}

	for _, k := range hints {
		done := make(chan error)
		s.Merge(Merge{Key: k, Object: object, Done: func(err error) {
			expectHinted(k, true) // The hint counts before it is acknowledged.
			done <- err
		}})
		if err := <-done; err != nil {
			t.Fatal(err)
		}
	}

	s = restart(t, s, cfg)
	beforeDrops := time.Now()
	for _, k := range hints {
		expectHinted(k, true)
		mustDrop(t, s, k, object.Digest(), true)
	}
	if all, withoutHints := s.HintedReplicas(); len(all) != 0 || withoutHints > time.Since(beforeDrops) {
		t.Errorf("the replicas %v are hinted, or there has been no hint for %v", all, withoutHints)
	}
}

func TestChunksInUseAreNeverGarbage(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	s := mustOpen(t, cfg)
	value := repeated(s.db.Limits.Inline, "v")
	replaceValue(t, s, "k", value)
	awaitGarbageDeleted(t, s)

	// A corrupt block can hide the deletion of the marker that the write has used.
	head := s.readRecord(readTxn(s), key("k"), readAll).head
	marker := garbage{key: key("k"), head: head}.markerEntry()
	overwrite(t, s, marker.Key, marker.Value)

	s = restart(t, s, cfg)
	awaitGarbageDeleted(t, s)
	mustHaveValue(t, s, key("k"), value)

	// The intact chunks of a quarantined record may be the only copy of their bytes.
	flipBit(t, s, codec.ChunkKey(key("k"), head.Generation, 0))
	replaceValue(t, s, "k", "new")
	awaitGarbageDeleted(t, s)
	if n := countKeysWithPrefix(s, codec.ChunkKeyspace.Prefix); n != int(head.Count) {
		t.Errorf("the quarantined record has %d of its %d chunks", n, head.Count)
	}
}

func TestDropOfAHintKeepsTheIndexEntriesOfTheLocalRecord(t *testing.T) {
	s := maintainDerived(t, openForUpdates(t))
	object := replaceValue(t, s, "k", "word")

	mustMerge(t, s, hint("owner", "k"), object)
	mustDrop(t, s, hint("owner", "k"), object.Digest(), true)
	wantEntries(t, s, "k")
}

func TestOversizedObjectCanShrink(t *testing.T) {
	s := openForUpdates(t, func(cfg *Config) {
		cfg.MaxValueBytes = 1000
		cfg.MaxObjectBytes = 2000
	})
	replaced := writtenBy(1, repeated(3000, "a"))
	mustMerge(t, s, key("k"), replaced)
	mustMerge(t, s, key("k"), writtenBy(2, repeated(3000, "b")))

	mustPut(t, s, key("k"), vclock.Write{Context: replaced.Clock, Value: []byte("small")})
}

// This node's clock may be ahead, so the value may still be live on the other replicas.
func TestExpiredSiblingIsRemovedOnlyToMakeRoom(t *testing.T) {
	s := openForUpdates(t, func(cfg *Config) { cfg.MaxSiblings = 2 })
	mustPut(t, s, key("k"), vclock.Write{Value: []byte("expired"), Expiry: 1})

	mustPut(t, s, key("k"), blindWrite("a"))
	mustHaveValue(t, s, key("k"), "expired,a")

	mustPut(t, s, key("k"), blindWrite("b"))
	mustHaveValue(t, s, key("k"), "a,b")
}
