package bulkjobs

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"regexp"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// fault is a way to interrupt a job.
type fault string

const (
	commandInterrupted fault = "SIGINT"
	commandKilled      fault = "SIGKILL"
	endpointRestarts   fault = "endpoint-restarts"   // The command must wait for its only endpoint.
	endpointStaysDown  fault = "endpoint-stays-down" // The endpoint restarts after the command has given up.
	otherNodeKilled    fault = "other-node-killed"   // The job must finish without that node.
)

var allFaults = []fault{commandInterrupted, commandKilled, endpointRestarts, endpointStaysDown, otherNodeKilled}

// outage is how long a restarting endpoint is down at least. It exceeds the quick retries that the
// client makes for every request.
const outage = 1500 * time.Millisecond

// endsCommand reports whether the user must continue the job after the fault.
func (f fault) endsCommand() bool { return f != endpointRestarts && f != otherNodeKilled }

// withFlags returns the arguments of a job's command, with the flags that the fault needs.
func (f fault) withFlags(args ...string) []string {
	if f == endpointStaysDown {
		return append(args, "--retry-for=1s")
	}
	return args
}

// trial is one interruption of a job.
type trial struct {
	fault  fault
	bucket string // no other trial of the test has this name
	random *rand.Rand
}

// forEachTrial runs a subtest for each fault, and in the long tests for several seeds. It stops at
// the first failure, which may have left a node down.
func forEachTrial(t *testing.T, faults []fault, test func(*testing.T, trial)) {
	seed := longtest.Seed(t)

	for _, round := range longtest.Variants([]int{1}, 2, 3, 4) {
		for _, f := range faults {
			name := fmt.Sprintf("%s-%d", f, round)
			stream := crc32.ChecksumIEEE([]byte(t.Name() + name))
			random := rand.New(rand.NewPCG(seed, uint64(stream)))

			if !t.Run(name, func(t *testing.T) { test(t, trial{f, name, random}) }) {
				return
			}
		}
	}
}

// choosePoint returns a random point between 20% and 70% of a job's work.
func (tr trial) choosePoint(t *testing.T, work int64) int64 {
	point := work/5 + tr.random.Int64N(work/2)
	t.Logf("the job is interrupted at %d of %d", point, work)
	return point
}

// runUninterrupted runs a job, and also returns the bytes that it has exchanged with the endpoint.
func (c *cluster) runUninterrupted(t *testing.T, args ...string) (p *e2e.Process, traffic int64) {
	t.Helper()
	c.relay.holdAfter(noLimit)
	p = c.run(t, args...)
	return p, c.relay.passedBytes()
}

// startAndHold starts a job, and returns when the relay holds it at a random point of its traffic.
func (c *cluster) startAndHold(t *testing.T, tr trial, traffic int64, args ...string) *e2e.Process {
	t.Helper()
	c.relay.holdAfter(tr.choosePoint(t, traffic))
	p := c.start(t, tr.fault.withFlags(args...)...)

	e2e.Eventually(t, e2e.ShortTimeout, "the job has reached its point", func() error {
		expectRunning(t, p)
		return c.relay.checkHolding()
	})
	return p
}

// advanceUntil lets a held job proceed in small steps until check succeeds. A job needs those steps
// only in the rare case that its later requests have overtaken its first one.
func (c *cluster) advanceUntil(t *testing.T, p *e2e.Process, condition string, check func() error) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, condition, func() error {
		expectRunning(t, p)

		err := check()
		if err != nil {
			c.relay.raiseLimit(relayChunkBytes)
		}
		return err
	})
}

func expectRunning(t *testing.T, p *e2e.Process) {
	t.Helper()
	if !p.Running() {
		t.Fatalf("the command has ended before its interruption:\n%s", p.Stderr.String())
	}
}

// interrupt applies a fault to a job that the relay holds.
func (c *cluster) interrupt(t *testing.T, f fault, p *e2e.Process) {
	t.Helper()
	c.inject(t, f, p)
	c.relay.release()
	c.recoverFrom(t, f, p)
}

// inject signals the command or kills a node.
func (c *cluster) inject(t *testing.T, f fault, p *e2e.Process) {
	t.Helper()
	expectRunning(t, p)

	switch f {
	case commandInterrupted:
		p.Stop(t, syscall.SIGINT)
	case commandKilled:
		p.Kill()
	case endpointRestarts, endpointStaysDown:
		c.nodes[0].Kill()
		c.relay.disconnect()
	case otherNodeKilled:
		c.nodes[2].Kill()
	}
}

// recoverFrom returns when the command has exited as the fault requires, and all nodes are up. It
// does not wait for repair, because a user would continue the job at once.
func (c *cluster) recoverFrom(t *testing.T, f fault, p *e2e.Process) {
	t.Helper()
	switch f {
	case commandInterrupted, commandKilled:
		expectFailure(t, p)
		e2e.Eventually(t, e2e.ShortTimeout, "the endpoint has ended the command's requests", c.relay.checkIdle)

	case endpointRestarts:
		if p.ExitsWithin(outage) {
			t.Fatalf("the command has not waited for its endpoint:\n%s", p.Stderr.String())
		}
		c.relay.listen(c.owner)
		c.restart(t, c.nodes[0])
		expectSuccess(t, p)

	case endpointStaysDown:
		expectFailure(t, p)
		c.relay.listen(c.owner)
		c.restart(t, c.nodes[0])

	case otherNodeKilled:
		expectSuccess(t, p)
		c.restart(t, c.nodes[2])
	}
}

func expectFailure(t *testing.T, p *e2e.Process) {
	t.Helper()
	if p.Wait(t, e2e.ShortTimeout) == 0 {
		t.Fatalf("the interrupted command has reported success:\n%s", p.Stderr.String())
	}
}

// lastPrinted returns the group of the pattern's last match in the command's standard error.
func lastPrinted(t *testing.T, p *e2e.Process, pattern string) string {
	t.Helper()
	found := e2e.Submatches(regexp.MustCompile(pattern), p.Stderr.String())
	if len(found) == 0 {
		t.Fatalf("the command has printed nothing that matches %q:\n%s", pattern, p.Stderr.String())
	}
	return found[len(found)-1]
}
