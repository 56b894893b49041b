package clocks

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

// previousMembers are members of the PreviousRelease, whose clocks are equally far ahead.
type previousMembers struct {
	count       int
	ahead       atomic.Int64
	requests    atomic.Int64
	ownAhead    atomic.Int64 // the clock of the node under test
	isPartition atomic.Bool
}

func (m *previousMembers) call(context.Context, string, cluster.Kind, []byte) ([]byte, error) {
	m.requests.Add(1)
	if m.isPartition.Load() {
		return nil, context.DeadlineExceeded
	}
	return strconv.AppendInt(nil, time.Now().Add(time.Duration(m.ahead.Load())).UnixMicro(), 10), nil
}

// start returns a clock that has polled the members, and whose worker runs until the test ends.
func (m *previousMembers) start(t *testing.T, reapEpoch time.Time) *Clock {
	var names []string
	for i := range m.count {
		names = append(names, fmt.Sprint("n", i))
	}

	c := New(Config{
		Members: func() (all, reachable []string) { return names, names }, Call: m.call, WithTimeout: context.WithTimeout,
		Wall:      func() time.Time { return time.Now().Add(time.Duration(m.ownAhead.Load())) },
		ReapEpoch: func() uint64 { return uint64(reapEpoch.UnixMilli()) }, Logger: slog.New(slog.DiscardHandler),
	})
	c.Poll(t.Context())
	go c.run(t.Context())
	synctest.Wait()
	return c
}

func wantAhead(t *testing.T, c *Clock, want time.Duration) {
	t.Helper()
	if err := c.Confirm(); err != nil {
		t.Fatal(err)
	}
	if got := time.Until(c.Now()); got != want {
		t.Errorf("the time is ahead by %v, want %v", got, want)
	}
}

// A recovery could mistake a value with such a timestamp for a value that was reaped.
func TestTimestampsNeverStepBehindTheReapEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		for epochAhead, want := range map[time.Duration]bool{-time.Minute: true, time.Minute: false} {
			c := (&previousMembers{count: 2}).start(t, now.Add(epochAhead))
			if got := c.MayStepBack(now, now.Add(time.Hour)); got != want {
				t.Errorf("with an epoch that is %v ahead, MayStepBack is %t", epochAhead, got)
			}
		}
	})
}

func TestResumedMachineWaitsForThePoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := &previousMembers{count: 2}
		c := members.start(t, time.Now())

		members.ahead.Store(int64(hour))
		members.ownAhead.Store(int64(hour))
		wantAhead(t, c, hour)
	})
}

func TestLargeClusterPollsAllMembersOnlyAfterADisagreement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := &previousMembers{count: 20}
		c := members.start(t, time.Now())

		members.requests.Store(0)
		time.Sleep(sampleInterval + checkInterval)
		if got := members.requests.Load(); got != sampleSize {
			t.Errorf("the node has sent %d requests, want %d", got, sampleSize)
		}

		// The machine was paused together with its wall clock, and its peers connect again.
		members.ahead.Store(int64(hour))
		c.MemberConnected()
		time.Sleep(2 * checkInterval)
		wantAhead(t, c, hour)
	})
}

func TestIsolatedStartConfirmsNothingUntilAMemberConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := &previousMembers{count: 2}
		members.ownAhead.Store(int64(hour))
		members.isPartition.Store(true)
		c := members.start(t, time.Now())

		time.Sleep(hour)
		if c.Confirm() == nil || c.RemovalTime().UnixMilli() != 0 || c.report(true).Confirmed != 0 {
			t.Error("the node trusts its own clock")
		}

		synctest.Wait()
		members.isPartition.Store(false)
		c.MemberConnected()
		wantAhead(t, c, 0)
	})
}

func TestPreviousReleaseGetsTheWallClockAsANumber(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := &previousMembers{count: 2}
		members.ownAhead.Store(int64(hour))
		c := members.start(t, time.Now())

		acceptsReport, err := clockEndpoint.Request.Decode(nil)
		if err != nil {
			t.Fatal(err)
		}
		got, err := encodeReport(c.report(acceptsReport))
		if want := fmt.Sprint(time.Now().Add(hour).UnixMicro()); err != nil || string(got) != want {
			t.Errorf("got %s and the error %v, want %s", got, err, want)
		}
	})
}
