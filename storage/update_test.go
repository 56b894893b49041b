package storage

import (
	"errors"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

// openForUpdates opens a store that does not sync, because some tests apply hundreds of updates.
func openForUpdates(t *testing.T, changes ...func(*Config)) *Store {
	cfg := smallConfig(t.TempDir())
	cfg.Durability = OS
	for _, change := range changes {
		change(&cfg)
	}
	return mustOpen(t, cfg)
}

// increment returns an update with the request id number id, or without a request id if id is 0.
func increment(amount int64, id byte) *crdt.Update {
	return &crdt.Update{Operation: crdt.Increment(amount), RequestID: vclock.RequestID{id}}
}

func setOperation(t *testing.T, body string) *crdt.Update {
	op, _, err := crdt.ParseOperation(crdt.Set, []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	return &crdt.Update{Operation: op}
}

// submitUpdate waits for the result of an update, and checks that only a successful update is passed to Minted.
func submitUpdate(t *testing.T, s *Store, k Key, u *crdt.Update, base *vclock.Object) (result vclock.Object, err error) {
	t.Helper()
	var minted vclock.Object
	done := make(chan struct{})
	s.Put(Put{Key: k, Update: u, Base: base, Minted: func(o vclock.Object) { minted = o },
		Done: func(o vclock.Object, e error) { result, err = o, e; close(done) }})
	if <-done; !minted.Equal(result) || minted.Missing() != (err != nil) {
		t.Errorf("Minted got %v, but Done got %v and %v", minted.Clock, result.Clock, err)
	}
	return result, err
}

func mustUpdate(t *testing.T, s *Store, k Key, u *crdt.Update) vclock.Object {
	t.Helper()
	o, err := submitUpdate(t, s, k, u, nil)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func wantUpdateError(t *testing.T, s *Store, k Key, u *crdt.Update, base *vclock.Object, want error) {
	t.Helper()
	if _, err := submitUpdate(t, s, k, u, base); !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func wantTypedValue(t *testing.T, s *Store, k Key, want string) {
	t.Helper()
	o := mustGet(t, s, k)
	v, err := crdt.Read(crdt.TypeOf(o), o, s.cfg.Now())
	if err != nil || !v.Exists() || string(v.AppendJSON(nil)) != want {
		t.Fatalf("the value is %s, want %s; the error is %v", v.AppendJSON(nil), want, err)
	}
}

// displaceFromLedger adds 300 to a counter with concurrent increments, which are more than its ledger holds.
func displaceFromLedger(t *testing.T, s *Store, k Key) {
	var open sync.WaitGroup
	for range 300 {
		open.Add(1)
		s.Put(Put{Key: k, Update: increment(1, 0), Done: func(_ vclock.Object, err error) {
			if err != nil {
				t.Error(err)
			}
			open.Done()
		}})
	}
	open.Wait()
}

// updateElsewhere returns the object of another replica, which has applied only this update.
func updateElsewhere(t *testing.T, run uint64, u *crdt.Update) vclock.Object {
	now := time.Now()
	r, _, err := crdt.Apply(vclock.Record{}, u, crdt.Replica{Actors: vclock.NewActors(run), Time: vclock.TimeOf(now), Now: now, MaxBytes: mib})
	if err != nil {
		t.Fatal(err)
	}
	return r.Object
}

func TestUpdateRetryAfterTheLedgerHasForgottenIt(t *testing.T) {
	s, k := openForUpdates(t), key("k")
	mustUpdate(t, s, k, increment(1000, 1))
	mustMerge(t, s, k, updateElsewhere(t, 1, increment(20_000, 2)))
	displaceFromLedger(t, s, k)
	before := mustGet(t, s, k)
	if crdt.HasRequest(before, vclock.RequestID{1}) || crdt.HasRequest(before, vclock.RequestID{2}) {
		t.Fatal("the ledger still has the requests")
	}
	mustUpdate(t, s, k, increment(1000, 1))
	if after := mustUpdate(t, s, k, increment(20_000, 2)); !after.Equal(before) || s.Stats().Replays != 2 {
		t.Errorf("the retries were applied: %v", after.Clock)
	}
	wantUpdateError(t, s, k, increment(7, 1), nil, crdt.ErrReused)
	wantTypedValue(t, s, k, "21300")
	mustUpdate(t, s, key("other"), increment(7, 1))
	wantTypedValue(t, s, key("other"), "7")
}

func TestUpdateRetryAfterARestart(t *testing.T) {
	s, k := openForUpdates(t), key("k")
	mustUpdate(t, s, k, increment(5, 1))
	mustClose(t, s)
	s = mustOpen(t, smallConfig(s.cfg.Dir))
	mustUpdate(t, s, k, increment(5, 1))
	mustUpdate(t, s, k, increment(1, 2))
	wantTypedValue(t, s, k, "6")
}

// The next update gets the dot of a rejected one. The store must not conclude that the rejected request was applied.
func TestRejectedUpdateIsNotRemembered(t *testing.T) {
	s := openForUpdates(t, func(c *Config) { c.MaxHintBytes = 8 << 10 })
	k, filler := Key{Partition: 7, Name: "k", Hint: "owner"}, Key{Partition: 7, Name: "filler", Hint: "owner"}
	mustUpdate(t, s, k, setOperation(t, `{}`))
	digest := mustPut(t, s, filler, blindWrite(strings.Repeat("f", 3000))).Digest()
	element := strings.Repeat("x", 5500)
	large := setOperation(t, `{"add":"`+element+`"}`)
	large.RequestID = vclock.RequestID{1}
	wantUpdateError(t, s, k, large, nil, ErrHintsFull)
	if o := mustUpdate(t, s, k, setOperation(t, `{"add":"a"}`)); o.Siblings[0].Dot.Counter != 2 {
		t.Fatalf("the dot was not reused: %v", o.Clock)
	}
	mustDrop(t, s, filler, digest, true)
	mustUpdate(t, s, k, large)
	wantTypedValue(t, s, k, `["a","`+element+`"]`)
}

func TestMergeCancelsADuplicateIncrement(t *testing.T) {
	for name, c := range map[string]struct {
		hint string
		cold bool
		run  uint64 // of the other replica, which decides the attempt that is cancelled
	}{
		"local attempt":  {run: 1},
		"remote attempt": {run: 1<<64 - 1},
		"hint":           {run: 1, hint: "owner"},
		"cold merge":     {run: 1, cold: true},
	} {
		t.Run(name, func(t *testing.T) {
			s, k := openForUpdates(t), Key{Partition: 7, Name: "k", Hint: c.hint}
			mustUpdate(t, s, k, increment(1000, 1))
			displaceFromLedger(t, s, k)
			duplicate := updateElsewhere(t, c.run, increment(1000, 1))
			for range 2 {
				done := make(chan error, 1)
				s.Merge(Merge{Key: k, Object: duplicate, Cold: c.cold, Done: func(err error) { done <- err }})
				if err := <-done; err != nil {
					t.Fatal(err)
				}
			}
			if n := len(mustGet(t, s, k).Siblings); n != 3 {
				t.Errorf("%d siblings, want both states and one correction", n)
			}
			wantTypedValue(t, s, k, "1300")
			if o := mustUpdate(t, s, k, increment(1, 2)); len(o.Siblings) != 1 {
				t.Errorf("%d siblings after an update", len(o.Siblings))
			}
			wantTypedValue(t, s, k, "1301")
		})
	}
}

func TestUpdateAsksForARead(t *testing.T) {
	s, k := openForUpdates(t), key("k")
	base := updateElsewhere(t, 1, setOperation(t, `{"add_all":["a","b","c"]}`))
	ahead := setOperation(t, `{"remove":"a"}`)
	ahead.Context, ahead.HasContext, ahead.Survey.Reach = base.Clock, true, crdt.SomeOperations
	wantUpdateError(t, s, k, ahead, nil, ErrReadFirst)
	wantUpdateError(t, s, k, setOperation(t, `{"remove":"b"}`), nil, ErrReadFirst)
	if o := mustGet(t, s, k); !o.Missing() {
		t.Fatalf("a rejected update has stored %v", o)
	}
	wantUpdateError(t, s, k, ahead, &vclock.Object{}, crdt.ErrBehind) // The read and the survey have failed.
	wantUpdateError(t, s, k, setOperation(t, `{"remove":"x"}`), &base, crdt.ErrNotPresent)
	wantTypedValue(t, s, k, `["a","b","c"]`) // The base of the rejected update stays.
	wantUpdateError(t, s, k, setOperation(t, `{"remove":"b"}`), &base, nil)
	wantUpdateError(t, s, k, ahead, nil, nil)
	wantTypedValue(t, s, k, `["c"]`)
}

func TestUpdateDoesNotResetAValueWhoseLifeWasExtended(t *testing.T) {
	s, other, k := openForUpdates(t), openForUpdates(t), key("k")
	expired := increment(5, 1)
	expired.Expiry = time.Now().Add(-time.Hour).UnixMilli()
	mustUpdate(t, s, k, expired)
	_, err := submitUpdate(t, s, k, increment(1, 2), &vclock.Object{})
	if _, asksForSurvey := errors.AsType[*crdt.SurveyFirstError](err); !asksForSurvey {
		t.Fatalf("the update of an expired value has returned %v", err)
	}
	// The other replica has continued the value before it expired.
	before := time.Now().Add(-2 * time.Hour)
	renewal := increment(10, 3)
	renewal.Expiry = time.Now().Add(time.Hour).UnixMilli()
	extended, _, err := crdt.Apply(vclock.Record{Object: mustGet(t, s, k)}, renewal,
		crdt.Replica{Actors: vclock.NewActors(1), Time: vclock.TimeOf(before), Now: before, MaxBytes: mib})
	if err != nil {
		t.Fatal(err)
	}
	mustMerge(t, other, k, mustGet(t, s, k))
	wantUpdateError(t, s, k, increment(1, 2), &extended.Object, nil)
	wantTypedValue(t, s, k, "16")
	surveyed := increment(1, 2)
	surveyed.Survey.Reach = crdt.SomeOperations
	wantUpdateError(t, other, k, surveyed, &vclock.Object{}, nil)
	wantTypedValue(t, other, k, "1")
}

// By a slow clock, the merge would give the lasting increment an expiry time that has passed.
func TestMergeSharesNoExpiryByAnUnconfirmedClock(t *testing.T) {
	s, k := openForUpdates(t, func(cfg *Config) {
		cfg.Now = func() time.Time { return time.Now().Add(-2 * time.Hour) }
		cfg.CheckTime = func() error { return errors.New("unconfirmed") }
	}), key("k")
	expired := increment(5, 1)
	expired.Expiry = time.Now().Add(-time.Hour).UnixMilli()

	mustUpdate(t, s, k, expired)
	mustMerge(t, s, k, updateElsewhere(t, 1, increment(1, 2)))
	if !mustGet(t, s, k).Lives(time.Now(), false) {
		t.Error("the increment without an expiry time has expired")
	}
}

// The old state may have been deleted and reaped. Under a new dot, the revalidation would keep it.
func TestStaleStoreKeepsTheDotOfItsOldState(t *testing.T) {
	for wantSiblings, staleness := range map[int]error{1: nil, 2: errors.New("stale")} {
		s := openForUpdates(t, func(cfg *Config) { cfg.CheckCurrent = func() error { return staleness } })
		k := key("k")
		old := increment(5, 1)
		old.Expiry = time.Now().Add(time.Hour).UnixMilli()

		mustUpdate(t, s, k, old)
		mustMerge(t, s, k, updateElsewhere(t, 1, increment(1, 2)))
		if got := len(mustGet(t, s, k).Siblings); got != wantSiblings {
			t.Errorf("with the staleness %v, the key has %d siblings", staleness, got)
		}
	}
}

func TestUpdateLimits(t *testing.T) {
	s, k := openForUpdates(t, func(c *Config) { c.MaxValueBytes = 1000 }), key("k")
	wantUpdateError(t, s, k, setOperation(t, `{"add":"`+strings.Repeat("x", 1000)+`"}`), nil, crdt.ErrTooLarge)
	mustPut(t, s, k, blindWrite("plain"))
	wantUpdateError(t, s, k, increment(1, 1), nil, crdt.ErrWrongType)
	if got := values(mustGet(t, s, k)); got != "plain" || s.Stats().Refused != 2 {
		t.Errorf("the value is %q, and %d puts were refused", got, s.Stats().Refused)
	}
}

func TestDataTypeLimitIsSeparate(t *testing.T) {
	s := openForUpdates(t, func(c *Config) { c.MaxDataTypeBytes = 1000 })
	wantUpdateError(t, s, key("set"), setOperation(t, `{"add":"`+strings.Repeat("x", 1000)+`"}`), nil, crdt.ErrTooLarge)
	mustPut(t, s, key("plain"), blindWrite(strings.Repeat("x", 2000)))
}

func TestFullDiskAcceptsOnlyTypedDeletesAndRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, k := newFakeDisk(t, 1<<30), key("k")
		s := disk.open(disk.config())
		mustUpdate(t, s, k, increment(5, 1))
		mustClose(t, s)
		disk.size.Store(16 * mib)
		s = disk.open(disk.config())
		fillUp(t, s, 0, blindWrite(strings.Repeat("v", 20_000)))
		_, err := submitUpdate(t, s, k, increment(1, 2), &vclock.Object{})
		wantNoSpace(t, "an increment", err)
		mustUpdate(t, s, k, increment(5, 1))
		wantTypedValue(t, s, k, "5")
		wantUpdateError(t, s, k, &crdt.Update{Operation: crdt.Delete(crdt.Counter)}, &vclock.Object{}, nil)
		if mustGet(t, s, k).Lives(time.Now(), false) {
			t.Error("the counter was not deleted")
		}
	})
}

// The store has lost its share, so it must start a new one. Continuing the old one from 0 would lose increments.
func TestUpdateOfACorruptRecordStartsANewShare(t *testing.T) {
	s, k := openForUpdates(t), key("k")
	replicated := mustUpdate(t, s, k, increment(1000, 1))
	flipBit(t, s, codec.RecordKey(k))
	s.cache.clear()
	mustUpdate(t, s, k, increment(1, 2))
	wantTypedValue(t, s, k, "1")
	mustUpdate(t, s, k, increment(1000, 1)) // The record lacks this request, although the history has it.
	mustMerge(t, s, k, replicated)
	wantTypedValue(t, s, k, "1001")
}

func TestEachCorruptBlockAddsOneActor(t *testing.T) {
	s, counter, plain := openForUpdates(t), key("counter"), key("plain")
	here, elsewhere := codec.RecordKey(counter), codec.RecordKey(Key{Partition: counter.Partition + 1, Name: "k"})
	var context vclock.Clock
	for i, step := range []struct {
		block  []byte
		actors int
	}{{nil, 1}, {nil, 2}, {here, 3}, {elsewhere, 3}, {here, 4}, {nil, 5}} {
		if step.block == nil && i > 0 { // Records are lost in an unknown place.
			s.db.Lost("")
		} else if step.block != nil {
			s.reportCorruptBlock(engine.BlockID{Table: uint64(i)}, step.block, step.block, ErrCorrupt)
		}
		for range 100 {
			mustUpdate(t, s, counter, increment(1, 0))
			context = mustPut(t, s, plain, vclock.Write{Context: context, Value: []byte("v")}).Clock
		}
		wantTypedValue(t, s, counter, strconv.Itoa(100*(i+1)))
		if got := mustGet(t, s, counter).Clock; len(got) != step.actors || len(context) != step.actors || s.Stats().MaxClockEntries != int64(step.actors) {
			t.Fatalf("step %d: the clocks are %v and %v, and the maximum is %d; want %d actors", i, got, context, s.Stats().MaxClockEntries, step.actors)
		}
	}
}

func TestUpdateContextRevealsARollback(t *testing.T) {
	s, k := openForUpdates(t), key("k")
	first := mustUpdate(t, s, k, setOperation(t, `{"add":"a"}`)).Clock[0]
	u := setOperation(t, `{"add":"b"}`)
	u.Context, u.HasContext = vclock.Clock{{Actor: first.Actor, Counter: 2}}, true
	if dot := mustUpdate(t, s, k, u).Siblings[0].Dot; dot.Actor.Run == first.Actor.Run {
		t.Errorf("the update got the dot %v, although the client has already read a later dot of that run", dot)
	}
}
