package admission

import (
	"testing"
	"testing/synctest"
	"time"
)

func startTicket(t *testing.T, c *Controller, key uint64) *Ticket {
	t.Helper()
	var ticket Ticket
	if err := c.TryStart(Request{Kind: Write, Key: key}, &ticket); err != nil {
		t.Fatal(err)
	}
	return &ticket
}

func TestWaitForASlowClientIsNoLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Config{RoundTrip: func() time.Duration { return 0 }})
		other := startTicket(t, c, 1) // It keeps the gate of the key.
		ticket := startTicket(t, c, 1)

		for range 2 {
			time.Sleep(time.Millisecond)
			ticket.Pause()
			time.Sleep(time.Second)
			ticket.Resume()
		}
		ticket.Finish(Outcome{IsTypical: true})

		time.Sleep(windowLength)
		c.Stats() // The window ends.
		for name, g := range map[string]*gate{"lane": &other.lane.gate, "key": other.key} {
			if g.reading.median != 2*time.Millisecond {
				t.Errorf("the latency of the %s is %v, want 2ms", name, g.reading.median)
			}
		}
	})
}

func TestFailedRequestDoesNotCountAsServed(t *testing.T) {
	for outcome, want := range map[Outcome]int{{IsTypical: true}: 1, {}: 1, {HasFailed: true}: 0} {
		synctest.Test(t, func(t *testing.T) {
			c := New(Config{RoundTrip: func() time.Duration { return 0 }})
			other := startTicket(t, c, 1)
			startTicket(t, c, 1).Finish(outcome)

			ofLane := other.lane.gate.evidence.served
			ofKey := other.key.evidence.served
			if ofLane != want || ofKey != want {
				t.Errorf("%+v: the lane counts %d and the key %d, want %d", outcome, ofLane, ofKey, want)
			}
		})
	}
}

func TestFinishPassesTheSlotOnAtOnceAndOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(Config{MaxRunning: 1, RoundTrip: func() time.Duration { return 0 }})
		first := startTicket(t, c, 1)
		result := make(chan error)
		go func() { result <- c.Wait(t.Context(), Request{Kind: Write}, new(Ticket)) }()
		synctest.Wait()

		first.Finish(Outcome{})
		first.Finish(Outcome{})

		if stats := c.Stats()[Write]; stats.Running != 1 || stats.Waiting != 0 || c.KeyCount() != 0 {
			t.Errorf("%+v with %d keys, want only the second request to run", stats, c.KeyCount())
		}
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}
