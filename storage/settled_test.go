package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// Ring changes and lists rely on this wait, which matters most when the queue is full.
func TestAwaitWritesWaitsForAFullQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := smallConfig(t.TempDir())
		cfg.MaxQueueOps = 1
		cfg.Commit = func(store func() error) error {
			time.Sleep(time.Second)
			return store()
		}
		s, err := Open(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer mustClose(t, s)
		s.Put(Put{Key: key("k"), Write: blindWrite("v"), Done: func(vclock.Object, error) {}})
		if err := s.AwaitWrites(); err != nil {
			t.Fatal(err)
		}
		if err := s.Range("", func(n *Cursor) error {
			if !n.Seek(7, "") {
				t.Error("the walk lacks a write that the store had accepted")
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
	})
}

// The wait for earlier writes must not put later writes behind an upload.
func TestAwaitWritesDelaysNoLaterWrite(t *testing.T) {
	list := func(f *blockedFiles) {
		f.recordEvent("list", f.s.AwaitWrites())
	}
	withBlockedFiles(t, func(t *testing.T, f *blockedFiles) {
		f.stage("a")
		f.putAsync("held", key("a"))
		go list(f)
		go list(f)
		f.expect()

		f.putAsync("small", key("small"))
		f.expect("minted", "small")

		f.release(nil)
		f.expect("minted", "a", "held", "list", "list")
	})
	withBlockedFiles(t, func(t *testing.T, f *blockedFiles) { // A hung disk ends the wait.
		f.stage("a")
		go list(f)
		time.Sleep(2 * f.s.cfg.CommitTimeout)
		f.expect("a: fenced", "list: fenced")

		f.release(nil)
		f.expect()
		mustClose(t, f.s)
	})
}
