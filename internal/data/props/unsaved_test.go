package props

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLatestHasAChangeWhoseSaveHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			if err != nil {
				t.Error(err)
			}
		}
		open := func(node string, saveTime time.Duration) *Table {
			save := func([]byte) error {
				time.Sleep(saveTime)
				return nil
			}
			table, err := NewTable(Config{Node: node, Defaults: Defaults{N: 3}, Save: save}, nil)
			check(err)
			return table
		}
		healthy, hung := open("a", 0), open("b", time.Hour)

		change, err := ParseChange("", "b", []byte(`{"props":{"ttl":60}}`))
		check(err)
		delta, err := healthy.Apply(change)
		check(err)
		go func() {
			_, err := hung.Merge(delta)
			check(err)
		}()

		synctest.Wait()
		saved, latest := hung.Set().Bucket("", "b").TTL, hung.Latest().Bucket("", "b").TTL
		if saved != 0 || latest != time.Minute {
			t.Errorf("the saved ttl is %v and the latest is %v, want 0s and 1m0s", saved, latest)
		}

		time.Sleep(2 * time.Hour)
		if hung.Latest() != hung.Set() || hung.unsaved.mayExist.Load() {
			t.Error("the table still has unsaved changes after the save")
		}
	})
}
