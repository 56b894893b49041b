package storage

import (
	"os"
	"path/filepath"
	"testing"

	"cartwheel/vclock"
)

// closeWithFingerprint closes s, and returns its final fingerprint.
func closeWithFingerprint(t *testing.T, s *Store) Fingerprint {
	t.Helper()
	mustClose(t, s)
	final, err := s.FinalFingerprint()
	if err != nil {
		t.Fatal(err)
	}
	return final
}

func TestActorsContinueThroughIdleStores(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	s := mustOpen(t, cfg)
	first := mustPut(t, s, key("a"), blindWrite("1")).Clock[0].Actor

	for range 2 {
		final := closeWithFingerprint(t, s)
		last := s.FinalActor()
		s = mustOpen(t, cfg)
		if got := s.InitialFingerprint(); got != final {
			t.Fatalf("the store opened at %+v, but was closed at %+v", got, final)
		}
		s.ContinueActors(last)
	}

	if clock := mustPut(t, s, key("a"), blindWrite("2")).Clock; clock.Get(first) != 2 {
		t.Errorf("the clock %v does not continue the actor %v", clock, first)
	}
	next := vclock.Actor{Run: first.Run, Epoch: first.Epoch + 1}
	if clock := mustPut(t, s, key("b"), blindWrite("1")).Clock; clock.Get(next) != 1 {
		t.Errorf("a new key has the clock %v, want the actor %v", clock, next)
	}
}

func TestLossRetiresContinuedActors(t *testing.T) {
	for name, isAdopted := range map[string]bool{"before the first batch": false, "after the first batch": true} {
		t.Run(name, func(t *testing.T) {
			cfg := smallConfig(t.TempDir())
			previous := mustOpen(t, cfg)
			first := mustPut(t, previous, key("a"), blindWrite("1")).Clock[0].Actor
			mustClose(t, previous)

			s := mustOpen(t, cfg)
			if isAdopted {
				s.ContinueActors(previous.FinalActor())
				mustPut(t, s, key("b"), blindWrite("1"))
				s.reportLoss("")
			} else {
				s.reportLoss("")
				mustPut(t, s, key("b"), blindWrite("1")) // Only the store's own run is now suspect in this partition.
				s.ContinueActors(previous.FinalActor())
			}

			if clock := mustPut(t, s, key("a"), blindWrite("2")).Clock; clock.Get(first) != 1 {
				t.Errorf("the clock %v continues the actor %v", clock, first)
			}
		})
	}
}

func TestRolledBackStoreIsNotIntact(t *testing.T) {
	s := mustOpen(t, smallConfig(t.TempDir()))
	forgotten := mustPut(t, s, key("a"), blindWrite("1")).Clock[0]
	forgotten.Counter++
	if !s.IsIntact() {
		t.Fatal("a new store is not intact")
	}

	mustPut(t, s, key("a"), vclock.Write{Context: vclock.Clock{forgotten}})
	if s.IsIntact() {
		t.Error("the store is intact although it has forgotten a dot")
	}
}

func TestFingerprintRevealsRepairWithoutCommit(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	var final Fingerprint
	for _, name := range []string{"a", "b"} {
		s := mustOpen(t, cfg)
		mustPut(t, s, key(name), blindWrite("1"))
		final = closeWithFingerprint(t, s)
	}
	if err := os.Truncate(filepath.Join(cfg.Dir, "000001.sst"), 10); err != nil {
		t.Fatal(err)
	}

	interrupted := cfg
	interrupted.RunEnded = func(uint64, uint64) error { return os.ErrClosed }
	if _, err := Open(interrupted); err == nil {
		t.Fatal("the interrupted start has succeeded")
	}

	s := mustOpen(t, cfg)
	got := s.InitialFingerprint()
	if !s.IsIntact() || got.Run != final.Run || got.Commit != final.Commit {
		t.Fatalf("the repair has left other traces: the store opened at %+v after %+v, intact: %t", got, final, s.IsIntact())
	}
	if got.Tables == final.Tables {
		t.Error("the fingerprint does not reveal the discarded table")
	}
}
