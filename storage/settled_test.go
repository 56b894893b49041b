package storage

import (
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// Ring changes and lists rely on this wait, which matters most when the queue is full.
func TestSettledNamesWaitForAFullQueue(t *testing.T) {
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
