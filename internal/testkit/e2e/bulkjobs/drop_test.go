package bulkjobs

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const (
	// dropKeys exceeds the size from which a drop says in advance how to resume it.
	dropKeys = 2500
	// dropAttempts limits the drops of one trial. Another drop is needed only if the test has not had
	// the CPU for the whole remainder of a drop.
	dropAttempts = 5
	writesMetric = "cartwheel_storage_writes_total"
)

// Clients write during each interruption, and exactly their keys must remain.
func TestInterruptedDrop(t *testing.T) {
	t.Parallel()
	c := startCluster(t)

	// Half of the newer records overwrite an old key, which the drop may or may not have reached.
	var newer strings.Builder
	for i := 0; i < 2*dropKeys; i += 100 {
		fmt.Fprintf(&newer, `{"key":%q,"value":"newer"}`+"\n", e2e.Records{}.Key(i))
	}

	forEachTrial(t, allFaults, func(t *testing.T, tr trial) {
		p, bucket := c.startAndHoldDrop(t, tr)
		if tr.fault == commandKilled {
			e2e.Eventually(t, e2e.ShortTimeout, "the drop has printed its cutoff", func() error {
				return p.Stderr.CheckContains("if this drop is killed")
			})
		}

		c.inject(t, tr.fault, p)
		c.resumeOtherNodes()
		c.load(t, bucket, strings.NewReader(newer.String()), "--replace")
		c.recoverFrom(t, tr.fault, p)

		if tr.fault.endsCommand() {
			resumed := c.run(t, "bucket", "drop", bucket, "--yes", "--before", printedCutoff(t, tr.fault, p))
			t.Logf("the resumed drop has printed: %s", resumed.Stdout.String())
		}

		export := c.run(t, "export", bucket, "--r=all").Stdout.String()
		expectSameLines(t, generatedFields.ReplaceAllString(export, ""), newer.String())
	})
}

// generatedFields matches the fields that an export adds to a loaded record.
var generatedFields = regexp.MustCompile(`,"(context|content_type)":"[^"]*"`)

func printedCutoff(t *testing.T, f fault, p *e2e.Process) string {
	t.Helper()
	if f == commandKilled {
		return lastPrinted(t, p, `if this drop is killed, repeat the command with --before (\S+)`)
	}
	return lastPrinted(t, p, `to resume, repeat the command with all of its flags and --before (\S+)`)
}

// startAndHoldDrop fills a bucket and starts to drop it. After a random number of deletes, it pauses
// all nodes but the endpoint, which leaves the drop without a quorum.
func (c *cluster) startAndHoldDrop(t *testing.T, tr trial) (p *e2e.Process, bucket string) {
	t.Helper()
	var old strings.Builder
	for i := range dropKeys {
		fmt.Fprintf(&old, `{"key":%q,"value":"old"}`+"\n", e2e.Records{}.Key(i))
	}

	// The repair after an earlier trial must not count as deletes.
	e2e.Eventually(t, e2e.ShortTimeout, "repair is complete", func() error { return e2e.CheckRepaired(t, c.nodes) })

	for attempt := range dropAttempts {
		bucket = fmt.Sprintf("%s-%d", tr.bucket, attempt)
		c.load(t, bucket, strings.NewReader(old.String()), "--w=all")

		writesBefore := c.nodes[0].Metric(t, writesMetric)
		countDeletes := func() int64 { return int64(c.nodes[0].Metric(t, writesMetric) - writesBefore) }
		point := tr.choosePoint(t, dropKeys)

		p = c.start(t, tr.fault.withFlags("bucket", "drop", bucket, "--yes")...)
		e2e.Eventually(t, e2e.ShortTimeout, "the drop has reached its point", func() error {
			if deletes := countDeletes(); deletes < point {
				return fmt.Errorf("it has deleted %d keys", deletes)
			}
			return nil
		})
		c.nodes[1].Pause(t)
		c.nodes[2].Pause(t)

		// The margin exceeds the number of deletes that can be in flight.
		if isUnfinished := countDeletes() < dropKeys*9/10; isUnfinished {
			return p, bucket
		}

		t.Log("the drop was paused too late")
		c.resumeOtherNodes()
		expectSuccess(t, p)
	}

	t.Fatalf("none of %d drops could be paused before its end", dropAttempts)
	return nil, ""
}

func (c *cluster) resumeOtherNodes() {
	for _, n := range c.nodes[1:] {
		n.Signal(syscall.SIGCONT)
	}
}
