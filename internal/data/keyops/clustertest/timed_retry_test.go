package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/vclock"
)

// The law: a retry with a timed id is recognized, or is applied because it is certainly new, or is refused.

// timedWrite is a write with a timed id.
type timedWrite struct {
	call
	headers []string
}

// timedAttempt returns the headers of an attempt whose id has the given time.
func timedAttempt(created time.Time, number int) []string {
	return attemptOf(vclock.TimedRequestID(created, vclock.RequestID{15: 1}), number)
}

// firstAttempt returns the headers with which a client sends a new write. Each serial number gives another id.
func firstAttempt(serial int) []string {
	return attemptOf(vclock.TimedRequestID(time.Now(), vclock.RequestID{13: 1, 14: byte(serial >> 8), 15: byte(serial)}), 1)
}

func attemptOf(id vclock.RequestID, number int) []string {
	return []string{"Content-Type", "application/json", "X-Cartwheel-Request-Id", fmt.Sprintf("%x", id), "X-Cartwheel-Attempt", fmt.Sprint(number)}
}

// newTimedWrite gives a write a new id. A put or delete gets the key's context if withContext is set.
func (c *stagedCluster) newTimedWrite(write call, withContext bool, clockError time.Duration) timedWrite {
	id := vclock.TimedRequestID(time.Now().Add(clockError), vclock.RequestID{15: 1})
	headers := []string{"Content-Type", "application/json", "X-Cartwheel-Request-Id", fmt.Sprintf("%x", id)}
	if withContext && write.method != "POST" {
		_, context := c.read(c.other, write.path)
		headers = append(headers, "X-Cartwheel-Context", context)
	}
	return timedWrite{write, headers}
}

// send sends an attempt, which has no number if attempt is 0.
func (w timedWrite) send(status int, at *nodetest.Node, attempt int) {
	headers := w.headers
	if attempt > 0 {
		headers = nodetest.WithHeaders(headers, "X-Cartwheel-Attempt", fmt.Sprint(attempt))
	}

	resp := at.Want(status, w.method, "/v1"+w.path, w.body, headers...)
	isUnknown := strings.Contains(resp.Body, `"outcome_unknown"`) && resp.Header.Get("X-Cartwheel-Outcome") == "unknown"
	if status == 409 && !isUnknown {
		at.Env.T.Fatalf("the refusal does not say that the outcome is unknown: %v", resp)
	}
}

func (c *stagedCluster) restartAllOwners() {
	c.restartOwners(0, 1, 2)
	c.AwaitUp(c.nodes...)
	c.AwaitSettled(c.nodes...)
}

// forEachTimedWrite runs the test for each kind of write, with and without a context, once its key has a value.
func forEachTimedWrite(t *testing.T, test func(c *stagedCluster, kind sentOnceCase, w timedWrite)) {
	longtest.Heavy(t)
	for name, kind := range longtest.SampleByName(t, sentOnceCases(), "put", "increment") {
		for _, withContext := range []bool{false, true} {
			if withContext && kind.write.method == "POST" {
				continue
			}

			runOnFiveNodes(t, fmt.Sprintf("%s, context %v", name, withContext), func(_ *testing.T, c *stagedCluster) {
				kind.before.wantSuccess(c.other)
				time.Sleep(5 * time.Second)
				test(c, kind, c.newTimedWrite(kind.write, withContext, 0))
			})
		}
	}
}

func TestTimedRetryOnABusyKeyIsRecognizedOrRefused(t *testing.T) {
	forEachTimedWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
		w.send(204, c.other, 1)
		kind.later(c, c.owners[0])
		for attempt, at := range []*nodetest.Node{c.owners[1], c.forwarder} {
			w.send(204, at, 2*attempt)
		}

		c.restartAllOwners()
		for attempt, at := range []*nodetest.Node{c.owners[1], c.forwarder} {
			w.send(409, at, 2*attempt)
		}
		c.wantValues(c.owners[2], w.path+"?r=all", kind.want)
	})
}

func TestTimedRetryOfALostAttemptIsAppliedAfterARestart(t *testing.T) {
	forEachTimedWrite(t, func(c *stagedCluster, kind sentOnceCase, w timedWrite) {
		c.restartAllOwners()

		w.send(204, c.forwarder, 2)
		c.wantValues(c.owners[2], w.path+"?r=all", kind.shown)
	})
}

func TestTimedRetryOfALostAttemptIsAppliedToABusyKey(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "while one owner is down", func(_ *testing.T, c *stagedCluster) {
		increment := c.newTimedWrite(call{"POST", counterKey, "1000"}, false, 0)
		put := c.newTimedWrite(call{"PUT", plainKey, "1"}, false, 0)
		c.owners[0].StopAbruptly()
		sendBurst(c.owners[1], call{"POST", counterKey, "1"})
		c.overwrite(c.owners[1], plainKey, "", 20, 1)

		increment.send(204, c.forwarder, 2)
		put.send(204, c.forwarder, 2)
		c.wantValues(c.other, counterKey, "1300")
		c.wantValues(c.other, plainKey, "1")
	})
}

func TestTimedRetryNeedsAMajorityOfTheOwners(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "on the small side", func(_ *testing.T, c *stagedCluster) {
		w := c.newTimedWrite(call{"POST", counterKey, "1"}, false, 0)
		c.CutApart([]*nodetest.Node{c.owners[0], c.other}, []*nodetest.Node{c.owners[1], c.owners[2], c.forwarder})

		w.send(503, c.owners[0], 2)
		w.send(503, c.other, 2)
		c.wantAfterRepair(counterKey, "")
	})
}

func TestFirstAttemptIsNotRefusedForItsClock(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "after a restart", func(_ *testing.T, c *stagedCluster) {
		sendBurst(c.owners[0], call{"POST", counterKey, "1"})
		c.restartAllOwners()

		for _, clockError := range []time.Duration{-48 * time.Hour, -time.Minute, time.Hour} {
			c.newTimedWrite(call{"POST", counterKey, "1000"}, false, clockError).send(204, c.forwarder, 1)
		}
		c.wantValues(c.other, counterKey, "3300")
	})
}

func TestTimedRetryDoesNotBringBackAReapedKey(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "an increment", func(_ *testing.T, c *stagedCluster) {
		w := c.newTimedWrite(call{"POST", counterKey, "1"}, false, 0)
		w.send(204, c.other, 1)
		call{"DELETE", strings.Replace(counterKey, "datatypes", "keys", 1), ""}.wantSuccess(c.other)

		records := c.owners[0].Store.Stats().Drops
		time.Sleep(5 * time.Minute)
		c.Await("the reaping", func() bool { return c.owners[0].Store.Stats().Drops > records })

		w.send(409, c.forwarder, 0)
		c.wantValues(c.other, counterKey, "")

		// The partition is the same, but this bucket has lost no record.
		w.call = call{"PUT", busyKey, "1"}
		w.send(204, c.forwarder, 2)
	})
}

func TestRetryIsNotBlamedForTheConditionThatItsFirstAttemptHasBroken(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "If-None-Match", func(_ *testing.T, c *stagedCluster) {
		sentAt := time.Now()
		create := func(status, attempt int) {
			c.other.Want(status, "PUT", plainKey, "1", append(timedAttempt(sentAt, attempt), "If-None-Match", "*")...)
		}

		create(204, 1)
		c.overwrite(c.owners[0], plainKey, "", 20, 1)
		create(204, 2)

		c.restartAllOwners()
		create(409, 3)
		c.wantValues(c.other, plainKey, "3")
	})
}

func TestTimedRetryWithOneReplicaIsNotAppliedAgain(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "an increment", func(_ *testing.T, c *stagedCluster) {
		w := c.newTimedWrite(call{"POST", counterKey + alone, "1000"}, false, 0)
		w.send(204, c.other, 1)
		sendBurst(c.owners[0], call{"POST", counterKey, "1"})
		c.restartAllOwners()
		w.send(409, c.forwarder, 2)

		c.CutApart(c.nodes[:1], c.nodes[1:])
		time.Sleep(10 * time.Second) // The first owner finds the others down.
		w.send(409, c.owners[0], 3)
		c.wantAfterRepair(counterKey, "1300")
	})
}
