package lag

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

const ms = time.Millisecond

var owners = []int{0, 1, 2}

// measured returns one member per argument, whose calls have taken the given times.
func measured(calls ...[]time.Duration) (members Members) {
	for _, durations := range calls {
		m := new(Meter)
		for _, took := range durations {
			m.history.add(took, true, time.Now())
		}
		members = append(members, m)
	}
	return members
}

func TestIsSlow(t *testing.T) {
	type calls = []time.Duration
	for name, c := range map[string]struct {
		first, second, third calls
		want                 bool
	}{
		"one stall":                  {calls{ms, 400 * ms, ms}, calls{5 * ms}, calls{5 * ms}, true},
		"a stall in the first call":  {calls{400 * ms}, nil, nil, true},
		"a short delay":              {calls{ms, 15 * ms}, calls{ms}, calls{ms}, false},
		"a distant owner":            {calls{80 * ms, 90 * ms}, calls{ms}, calls{ms}, false},
		"most owners are overloaded": {calls{ms, 900 * ms}, calls{ms, 600 * ms}, calls{ms}, false},
	} {
		if got := measured(c.first, c.second, c.third).IsSlow(0, owners); got != c.want {
			t.Errorf("%s: IsSlow = %v", name, got)
		}
	}
}

func TestOnlySuccessfulCallsClearAMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := measured([]time.Duration{ms}, nil, nil)
		hung := members.Begin(0, Writes)
		time.Sleep(50 * ms)
		members.Begin(0, Reads).End(nil)
		if !members.IsSlow(0, owners) {
			t.Fatal("a read hides a write that hangs")
		}
		hung.End(nil)
		err := errors.New("refused")
		members[0].SetProbe(func(done func(time.Duration, error)) { done(0, err) })
		slowChecks := func() (n int) {
			for ; n < 100 && members.IsSlow(0, owners); n++ {
				time.Sleep(time.Minute)
			}
			return n
		}
		if n := slowChecks(); n < 100 {
			t.Fatalf("%d failed probes have cleared the member", n)
		}
		err = nil
		if n := slowChecks(); n < minPeriodSamples || n > 2*minPeriodSamples {
			t.Errorf("the member was cleared after %d successful probes", n)
		}
	})
}

func TestUsualWaitsCauseFewProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members, probes := measured(nil, nil, nil), 0
		members[0].SetProbe(func(done func(time.Duration, error)) { probes++; done(0, nil) })
		for range 40 {
			members.HasStalled(0, owners, 10*ms)
			time.Sleep(200 * ms)
		}
		if members.HasStalled(0, owners, 30*ms); probes != 2 {
			t.Errorf("%d probes, want one for the usual wait and one for the longer wait", probes)
		}
	})
}

func TestBudget(t *testing.T) {
	var b Budget
	for range 10_000 {
		b.Earn()
	}
	spent := 0
	for range 10_001 {
		if b.Earn(); b.Spend() {
			spent++
		}
	}
	if spent != 100+maxBurst {
		t.Errorf("10,001 requests got %d second attempts", spent)
	}
}

// timeWrites times one write of the given duration on each of the members.
func timeWrites(took time.Duration, members ...*Meter) {
	var calls []Call
	for _, m := range members {
		calls = append(calls, m.Begin(Writes))
	}

	time.Sleep(took)
	for _, call := range calls {
		call.End(nil)
	}
}

func TestSharedBurstNeverMakesTheOwnStoreSlow(t *testing.T) {
	for burstAt := time.Duration(0); burstAt < 2*minPeriod; burstAt += 70 * ms {
		synctest.Test(t, func(t *testing.T) {
			members := Members{NewStoreMeter(), new(Meter), new(Meter)}
			readFor := func(d time.Duration) {
				for start := time.Now(); time.Since(start) < d; time.Sleep(10 * ms) {
					members.Begin(1, Reads).End(nil)
					members.Begin(2, Reads).End(nil)
					if members.IsSlow(0, owners) {
						t.Fatalf("the store is slow %v after a burst at %v", time.Since(start), burstAt)
					}
				}
			}

			timeWrites(ms, members...)
			readFor(burstAt)
			timeWrites(300*ms, members...)
			readFor(3 * minPeriod)
		})
	}
}

func TestOwnStoreStaysSlowWhileItsWritesAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := Members{NewStoreMeter(), new(Meter), new(Meter)}
		timeWrites(ms, members...)

		for i := range 20 {
			timeWrites(300*ms, members[0])
			time.Sleep(storePeriod - ms)
			if !members.IsSlow(0, owners) {
				t.Fatalf("the store is not slow after slow write %d", i)
			}
		}

		members.Begin(0, Writes)
		time.Sleep(time.Hour)
		if !members.IsSlow(0, owners) {
			t.Error("time has cleared a store whose write still hangs")
		}
	})
}

func TestLargeWriteDoesNotMakeAMemberSlow(t *testing.T) {
	for size, want := range map[int64]bool{1 << 20: true, 8_000_000: false} {
		synctest.Test(t, func(t *testing.T) {
			members := measured([]time.Duration{ms}, nil, nil)
			members[0].BeginWithSize(Writes, size)
			time.Sleep(time.Second)

			if got := members.IsSlow(0, owners); got != want {
				t.Errorf("with %d bytes in flight, IsSlow = %v", size, got)
			}
		})
	}
}
