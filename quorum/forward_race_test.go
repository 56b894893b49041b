package quorum

import (
	"testing"
	"time"
)

// Steps are applied without the lock, so a pause can let the timer's repeat pass the first attempt.
func TestAttemptIsOvertakenBeforeItIsSent(t *testing.T) {
	runWithOwners(t, "a pause after the first step", func(t *testing.T, c *testCluster, nodes []*testNode) {
		c.makeUnresponsive(nodes[:3]...)
		forwards, _ := watchRequests(nodes[3])

		p := &putOp{request: newPutRequest("v", strictOptions(3), nil), mayForward: true}
		p.c = nodes[3].coordinator
		p.client = putClient{c: p.c, done: make(chan struct{})}
		p.handler = &p.client
		if err := p.resolveRoute(); err != nil {
			t.Fatal(err)
		}
		if err := p.admit(); err != nil {
			t.Fatal(err)
		}

		// These are the statements of forwardOp.start, with a pause before the last one.
		f := newForwardOp(p, nil)
		now := f.c.peers.now()
		f.mu.Lock()
		s := f.core.tryNextCandidate(now)
		f.timer = time.AfterFunc(s.wakeAt-now, f.onTimer)
		f.mu.Unlock()
		repeat := <-forwards
		f.applyStep(s, PutResult{})

		first := <-forwards
		if !repeat.Request.IsRepeat || first.Request.IsRepeat {
			t.Error("the repeat has not passed the first attempt")
		}
		if !first.Sender.HasLeft() {
			t.Error("the first attempt gets a lease after the repeat, and would be stored without a read")
		}
		<-p.client.done
	})
}
