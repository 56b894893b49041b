package cleanup

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// onePass is long enough for the first pass of a Cleaner, and too short for the second.
const onePass = checkInterval * 4 / 3

var errInjected = errors.New("injected failure")

func (c *fakeCluster) owner(place int) int { return c.ring.Preference(partition)[place] }

// twoPages returns the names of one more record than fits on a page.
func twoPages() (names []string) {
	for i := range pageRecords + 1 {
		names = append(names, fmt.Sprintf("k%03d", i))
	}
	return names
}

// refuse makes an owner refuse one record.
func (c *fakeCluster) refuse(place int, refused string) {
	c.fail = func(member int, name string) error {
		if member == c.owner(place) && name == refused {
			return &cluster.RefusedError{Failed: 1}
		}
		return nil
	}
}

func TestOnlyTheRecordThatAnOwnerRefusesIsKept(t *testing.T) {
	for place := range 2 {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, append(twoPages(), "a", "b", "c")...)

			// Neither "a" nor "b" is sent, so a position in the batch differs from that in the page.
			c.corrupt["a"] = true
			has := map[string]uint64{"b": c.records["b"].Object.Digest()}
			c.ownerDigests = func(int) (map[string]uint64, error) { return has, nil }
			c.refuse(place, "c")

			c.runFor(onePass)
			c.checkRecords([]string{"c"}, twoPages()...)
		})
	}
}

func TestFailedOwnerAcknowledgesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, twoPages()...)
		has := map[string]uint64{"k000": c.records["k000"].Object.Digest()}
		c.ownerDigests = func(int) (map[string]uint64, error) { return has, errInjected }
		c.fail = func(int, string) error { return errInjected }

		c.runFor(onePass)
		c.checkRecords(twoPages())
		c.wantSent(2 * pageRecords) // The second page does not wait for the same owners again.
	})
}

func TestEachRecordNeedsTheOwnersOfItsOwnNVal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		c.self = c.owner(3)
		c.refuse(2, owned)
		c.runFor(onePass)
		c.checkRecords(nil, "a", owned)
	})
}

func TestNothingIsDeletedIfAnObstacleAppearsDuringTheTransfer(t *testing.T) {
	for name, obstacle := range map[string]func(*fakeCluster){
		"the ring changes": func(c *fakeCluster) {
			c.updateRing(func(d *ring.Document) { d.Stage = ring.StageCopying })
		},
		"the node is removed":                func(c *fakeCluster) { c.self = -1 },
		"the second owner starts to recover": func(c *fakeCluster) { c.recovering = c.owner(1) },
		"a member disagrees":                 func(c *fakeCluster) { c.confirmErr = errInjected },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, "a")
				c.cleaner.cfg.View = func() *cluster.View {
					if c.self < 0 {
						return nil
					}
					return c.view()
				}
				c.beforeSend = func() {
					obstacle(c)
					time.Sleep(confirmationTTL)
				}
				c.runFor(time.Minute)
				c.checkRecords([]string{"a"})
			})
		})
	}
}

// failingScan is a store whose first scan fails.
type failingScan struct {
	Store
	hasFailed bool
}

func (s *failingScan) Scan(p uint16, after string, visit func(Record) bool) error {
	if !s.hasFailed {
		s.hasFailed = true
		return errInjected
	}
	return s.Store.Scan(p, after, visit)
}

// Reads do not see misplaced records, so their delivery must not wait until they can be deleted.
func TestDeliveryIsRetriedWhileDeletionIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "b")
		c.confirmErr = errInjected
		c.cleaner.cfg.Store = &failingScan{Store: c}
		c.refuse(0, "a")
		c.beforeSend = func() {
			if c.sent > 0 {
				c.fail = nil
			}
		}
		c.runFor(time.Minute)
		c.checkRecords([]string{"a", "b"}, "a", "b")
	})
}

func TestNewOwnerGetsTheRecordsWhileDeletionIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a")
		c.confirmErr = errInjected
		c.n = 1
		c.beforeSend = func() { c.n = 2 }
		c.runFor(time.Minute)
		c.checkRecords([]string{"a"}, "a")
	})
}

func TestRecordThatIsLargerThanAPageIsTransferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "a", "c")
		c.put("b", string(make([]byte, readStepBytes)))
		c.runFor(onePass)
		c.checkRecords(nil, "a", "b", "c")
	})
}

// namelessRecord is a store that starts each scan with a record whose name is unreadable.
type namelessRecord struct{ Store }

func (s namelessRecord) Scan(p uint16, after string, visit func(Record) bool) error {
	if !visit(Record{Err: errUnreadable}) {
		return nil
	}
	return s.Store.Scan(p, after, visit)
}

func TestUnreadableRecordThatTheNodeMayOwnIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "", "a")
		c.corrupt = map[string]bool{"": true, owned: true}
		c.cleaner.cfg.Store = namelessRecord{c}
		c.runFor(onePass)
		c.checkRecords([]string{""}, "a")
	})
}

func TestReapingWaitsForRecordsInTransit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, grace := newCluster(t, "a"), &cluster.Grace{}
		isHeld := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			return grace.Wait(ctx) != nil
		}
		c.cleaner.cfg.Grace = grace
		c.beforeStep = func(step int) {
			if !isHeld() {
				t.Errorf("the grace period can end during step %d", step)
			}
		}

		c.runFor(time.Minute)
		c.checkRecords(nil, "a")
		if isHeld() {
			t.Error("the grace period is still held after the pass")
		}
	})
}
