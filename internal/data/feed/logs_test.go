package feed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/props"
	"cartwheel/ring"
	"cartwheel/storage"
)

func TestFairShare(t *testing.T) {
	for _, test := range []struct {
		sizes []int64
		want  int64
	}{
		{nil, 90},
		{[]int64{500}, 90},
		{[]int64{500, 10}, 80},
		{[]int64{10, 20}, 80},
		{[]int64{100, 100, 100}, 30},
		{[]int64{500, 10, 45}, 40},
		{[]int64{500, 10, 35}, 45},
	} {
		if got := fairShare(test.sizes, 90); got != test.want {
			t.Errorf("fairShare(%v, 90) = %d, want %d", test.sizes, got, test.want)
		}
	}
}

func TestScopeOf(t *testing.T) {
	for _, length := range []int{1, 127, 128, 255} {
		typ := strings.Repeat("t", length)
		for _, scope := range []props.Scope{{Type: typ}, {Type: typ, Bucket: "b"}} {
			rule := &logScopes{new(retentions)}
			rule.retention.Set(scope, time.Hour)
			for key, isLogged := range map[ring.Key]bool{
				{Type: typ, Bucket: "b", Key: "k"}:     true,
				{Type: typ, Bucket: "bb", Key: "k"}:    scope.Bucket == "",
				{Type: "other", Bucket: "b", Key: "k"}: false,
			} {
				if got := rule.ScopeOf(key.Name()); isLogged && got != scope.NamePrefix() || !isLogged && got != "" {
					t.Errorf("with a log for %+v, the scope of %+v is %q", scope, key, got)
				}
			}
		}
	}
}

func TestStartOfRead(t *testing.T) {
	for _, test := range []struct {
		name    string
		req     pollRequest
		start   uint64
		skipped bool
	}{
		{"at the horizon", pollRequest{log: 7, after: 10}, 10, false},
		{"at the end", pollRequest{log: 7, after: 20}, 20, false},
		{"before the horizon", pollRequest{log: 7, after: 9}, 10, true},
		{"beyond the end", pollRequest{log: 7, after: 21}, 20, true},
		{"in another log", pollRequest{log: 8, after: 15}, 10, true},
		{"at the beginning of a new member's trimmed log", pollRequest{}, 10, true},
		{"without a position", pollRequest{fromEnd: true}, 20, true},
	} {
		if start, skipped := startOfRead(&test.req, storage.ChangeLog{ID: 7, Horizon: 10, End: 20}); start != test.start || skipped != test.skipped {
			t.Errorf("%s: got %d and %t, want %d and %t", test.name, start, skipped, test.start, test.skipped)
		}
	}
}

func TestLogsFollowTheProperties(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		n, random := c.nodes[0], rand.New(rand.NewPCG(1, 2))
		buckets, retentions := []string{"", "a", "b", "c"}, []string{`"default"`, `"default"`, `"1h"`, `"2h"`}
		ids := map[string]uint64{}
		for step := range 150 {
			changed := buckets[random.IntN(len(buckets))]
			body := []byte(`{"props":{"changes":` + retentions[random.IntN(len(retentions))] + `}}`)
			change, err := props.ParseTypeChange(testScope.Type, body)
			if changed != "" {
				change, err = props.ParseChange(testScope.Type, changed, body)
			}
			must(t, err)

			_, before := n.currentLogs()
			_, err = c.table.Apply(change)
			must(t, err)
			set, after := n.currentLogs()
			must(t, n.store.SyncDerived())
			if visited, _ := (&logScopes{after}).ScopesSince(&logScopes{before}); changed != "" && len(visited) > 1 {
				t.Fatalf("step %d: a change of one bucket makes the store visit %d logs", step, len(visited))
			}

			for _, bucket := range buckets {
				scope := props.Scope{Type: testScope.Type, Bucket: bucket}
				logScope, want := set.ChangeFeed(scope.Type, bucket)
				if logScope != scope {
					want = 0
				}
				log, _, exists := n.store.ChangeLog(scope.NamePrefix())
				isReplaced := exists && ids[bucket] != 0 && ids[bucket] != log.ID
				if exists != (want > 0) || after.Get(scope) != want || isReplaced {
					t.Fatalf("step %d: %v has the log %d for %v, but had the log %d and wants %v", step, scope, log.ID, after.Get(scope), ids[bucket], want)
				}
				ids[bucket] = log.ID
			}
		}
	})
}

func TestThrottledDeletionOfAnEndedLogIsNoFailure(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		c.logExpiry("k", 0)
		must(t, n.store.ReplaceChangeLog(props.Scope{Type: testScope.Type}.NamePrefix()))

		// A throttle fails at once if the wait would end after the deadline.
		throttleErr := fmt.Errorf("throttle: %w", context.DeadlineExceeded)
		n.cfg.RemovalTime = time.Now
		n.cfg.Throttle = func(context.Context, int) error { return throttleErr }
		var upkeep logUpkeep
		if err := n.maintainLogs(t.Context(), &upkeep); err != nil || upkeep.cleaned != nil {
			t.Errorf("a step that ran out of time has the error %v, and has cleaned %v", err, upkeep.cleaned)
		}

		throttleErr = errors.New("another error")
		if err := n.maintainLogs(t.Context(), &upkeep); err != throttleErr {
			t.Errorf("got the error %v, want %v", err, throttleErr)
		}
	})
}
