package bulkjobs

import (
	"os"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// This load has the default flags, so it sends large batches straight to all nodes.
func TestInterruptedLoadOfStream(t *testing.T) {
	t.Parallel()
	const (
		// After 1,000 records, a load of a stream says in advance how to continue it.
		firstRecords = 1100
		laterRecords = 1000
		keys         = firstRecords + laterRecords
	)

	c := startCluster(t)
	input := recordLines(t, e2e.Records{}, keys).String()
	lineBytes := int64(len(input) / keys)

	forEachTrial(t, []fault{commandInterrupted, commandKilled, otherNodeKilled}, func(t *testing.T, tr trial) {
		// The point is normally in the middle of a line.
		point := firstRecords*lineBytes + tr.choosePoint(t, laterRecords*lineBytes)
		p, stdin := c.startWithPipe(t, "load", tr.bucket, "-")

		write(t, stdin, input[:point])
		e2e.Eventually(t, e2e.ShortTimeout, "the load has printed how to continue", func() error {
			expectRunning(t, p)
			return p.Stderr.CheckContains("if this load is killed")
		})
		c.inject(t, tr.fault, p)

		if !tr.fault.endsCommand() {
			write(t, stdin, input[point:])
			if err := stdin.Close(); err != nil {
				t.Fatal(err)
			}
		}
		c.recoverFrom(t, tr.fault, p)

		if tr.fault.endsCommand() {
			c.runLine(t, printedResumeCommand(t, tr.fault, p), strings.NewReader(input))
		}
		c.expectRecords(t, e2e.Records{Bucket: tr.bucket}, keys)
	})
}

// startWithPipe starts a command, and returns the end of its standard input to which the test writes.
func (c *cluster) startWithPipe(t *testing.T, args ...string) (*e2e.Process, *os.File) {
	t.Helper()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	t.Cleanup(func() { writer.Close() })

	if err := writer.SetWriteDeadline(time.Now().Add(e2e.LongTimeout)); err != nil {
		t.Fatal(err)
	}
	return lab.Start(t, e2e.Command{Args: args, Env: c.environment(), Stdin: reader}), writer
}

// write returns when the command has read all of the text but what fits into the pipe.
func write(t *testing.T, pipe *os.File, text string) {
	t.Helper()
	if _, err := pipe.WriteString(text); err != nil {
		t.Fatal(err)
	}
}
