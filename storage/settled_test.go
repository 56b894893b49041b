package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// A change of the ring and a list rely on this wait, and a full queue has the most to wait for.
func TestSettledNamesWaitForAFullQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := small(t.TempDir())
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
		s.Put(Put{Key: key("k"), Write: blind("v"), Done: func(vclock.Object, error) {}})
		if err := s.Names(true, func(n *Names) error {
			if !n.Seek(7, "") {
				t.Error("the walk lacks a write that the store had accepted")
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
	})
}
