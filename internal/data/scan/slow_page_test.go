package scan

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// abandonPagesAtTimeout makes a page request end with its context, as a real request does.
func abandonPagesAtTimeout(t *testing.T, l *Coordinator) {
	var handlers sync.WaitGroup
	t.Cleanup(handlers.Wait)

	serve := l.cfg.Call
	l.cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
		var page []byte
		done := make(chan error, 1)
		handlers.Go(func() {
			var err error
			page, err = serve(ctx, member, kind, payload)
			done <- err
		})

		select {
		case err := <-done:
			return page, err
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func TestPageTimeoutCountsFromTheLastProgress(t *testing.T) {
	const partitions, seekTime, timeout = 32, 700 * time.Millisecond, 5 * time.Second
	frozen := func(ctx context.Context, _ string, _ []byte) (time.Duration, error) {
		<-ctx.Done()
		return 0, ctx.Err()
	}
	older := func(context.Context, string, []byte) (time.Duration, error) { return 0, cluster.ErrUnknownKind }

	for name, tc := range map[string]struct {
		workingSeeks int
		idleTime     func(context.Context, string, []byte) (time.Duration, error)
		failsAfter   time.Duration
	}{
		"slow disk":        {workingSeeks: partitions},
		"hung disk":        {failsAfter: timeout},
		"disk hangs later": {workingSeeks: 12, failsAfter: 12*seekTime + timeout},
		"frozen member":    {workingSeeks: partitions, idleTime: frozen, failsAfter: timeout},
		"older member":     {workingSeeks: partitions, idleTime: older, failsAfter: timeout},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, partitions, 1)
				c.put(ring.Key{Bucket: "b", Key: "k"}, 0, true)
				seeks := 0
				c.members[0].store.beforeSeek = func(string) {
					if seeks++; seeks > tc.workingSeeks {
						<-t.Context().Done()
					}
					time.Sleep(seekTime)
				}

				l := c.newCoordinator()
				abandonPagesAtTimeout(t, l)
				if tc.idleTime != nil {
					call := l.cfg.Call
					l.cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
						if kind != cluster.KindRangeIdle {
							return call(ctx, member, kind, payload)
						}
						idle, err := tc.idleTime(ctx, member, payload)
						return fmt.Append(nil, int64(idle)), err
					}
				}

				start := time.Now()
				got, err := list(l, Query{Bucket: "b", Limit: 10})
				_, isIncomplete := errors.AsType[*IncompleteError](err)
				if tc.failsAfter == 0 && (err != nil || len(got) != 1) {
					t.Errorf("got %q and %v, want one key", got, err)
				}
				if tc.failsAfter > 0 && (!isIncomplete || time.Since(start) != tc.failsAfter) {
					t.Errorf("got %v after %v, want a failure after %v", err, time.Since(start), tc.failsAfter)
				}
			})
		})
	}
}

func TestPageThatWaitsForTheDiskDoesNotBlockOtherLists(t *testing.T) {
	for isCold, wantWait := range map[bool]time.Duration{true: 0, false: slowPageTime} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, 4, 1)
			c.server.MaxConcurrent = 1
			c.put(ring.Key{Bucket: "cached", Key: "k"}, 0, true)
			c.members[0].store.isCold = isCold
			c.members[0].store.beforeSeek = func(name string) {
				if strings.Contains(name, "evicted") {
					time.Sleep(time.Second)
				}
			}
			l := c.newCoordinator()

			var slow sync.WaitGroup
			slow.Go(func() {
				if _, err := list(l, Query{Bucket: "evicted", Limit: 10}); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()

			start := time.Now()
			got, err := list(l, Query{Bucket: "cached", Limit: 10})
			if err != nil || len(got) != 1 || time.Since(start) != wantWait {
				t.Errorf("got %q and %v after %v, want one key after %v", got, err, time.Since(start), wantWait)
			}

			slow.Wait()
			if s := c.members[0].server; len(s.lists.slots)+len(s.lists.slowSlots)+len(s.active.pages) != 0 {
				t.Error("a finished page still has a slot")
			}
		})
	}
}
