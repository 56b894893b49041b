package bulkjobs

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// loadRecords makes a file larger than 1 MiB, from which size a load says in advance how to
// continue it.
const loadRecords = 1200

// loadJob is the load of one file, which each trial repeats for its own bucket.
type loadJob struct {
	input   string
	flags   []string
	prepare func(t *testing.T, bucket string) // nil if the bucket starts empty
	verify  func(t *testing.T, bucket string)
}

func (c *cluster) testLoad(t *testing.T, job loadJob) {
	file := filepath.Join(t.TempDir(), "the user's input.jsonl") // The printed command must quote this name.
	e2e.WriteFile(t, file, job.input)

	// With small batches, a point has finished records before it and unsent records after it.
	prepare := func(t *testing.T, bucket string) (args []string) {
		if job.prepare != nil {
			job.prepare(t, bucket)
		}
		return append([]string{"load", bucket, file, "--ring-aware=false", "--batch=20"}, job.flags...)
	}

	_, traffic := c.runUninterrupted(t, prepare(t, "uninterrupted")...)
	job.verify(t, "uninterrupted")

	forEachTrial(t, allFaults, func(t *testing.T, tr trial) {
		p := c.startAndHold(t, tr, traffic, prepare(t, tr.bucket)...)
		c.interrupt(t, tr.fault, p)

		if tr.fault.endsCommand() {
			resumed := c.runLine(t, printedResumeCommand(t, tr.fault, p), nil)
			t.Logf("the resumed load has printed:\n%s%s", resumed.Stdout.String(), resumed.Stderr.String())
		}
		job.verify(t, tr.bucket)
	})
}

func printedResumeCommand(t *testing.T, f fault, p *e2e.Process) string {
	t.Helper()
	const command = `(?:run|send the same input, from its start, to): (.+)`
	if f == commandKilled {
		return lastPrinted(t, p, "if this load is killed, "+command)
	}
	return lastPrinted(t, p, "to continue the load, "+command)
}

func TestInterruptedLoad(t *testing.T) {
	t.Parallel()
	c := startCluster(t)

	c.testLoad(t, loadJob{
		input: recordLines(t, e2e.Records{}, loadRecords).String(),
		verify: func(t *testing.T, bucket string) {
			c.expectRecords(t, e2e.Records{Bucket: bucket}, loadRecords)
		},
	})
}

// The file has each key three times at random places, and half of the keys already have a value.
func TestInterruptedReplace(t *testing.T) {
	t.Parallel()
	const keys = loadRecords / 3
	c := startCluster(t)

	var input strings.Builder
	lastValues := make([][]byte, keys)
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	for line, n := range random.Perm(loadRecords) {
		i := n % keys
		records := e2e.Records{Version: uint64(line + 1)}
		lastValues[i] = records.Value(nil, i)
		if err := records.WriteLines(&input, i, i+1); err != nil {
			t.Fatal(err)
		}
	}

	c.testLoad(t, loadJob{
		input: input.String(),
		flags: []string{"--replace"},
		prepare: func(t *testing.T, bucket string) {
			c.load(t, bucket, recordLines(t, e2e.Records{}, keys/2))
		},
		verify: func(t *testing.T, bucket string) {
			c.expectValues(t, bucket, keys, func(i int) []byte { return lastValues[i] })
		},
	})
}

func TestInterruptedLoadOfCounters(t *testing.T) {
	t.Parallel()
	const counters = 300
	c := startCluster(t)
	c.run(t, "type", "create", "tallies", `{"props":{"datatype":"counter"}}`)

	// Each counter takes its own requests, so spaces bring the file to its size more cheaply.
	padding := strings.Repeat(" ", loadRecords*e2e.ValueBytes/counters)
	var input, want strings.Builder
	for i := range counters {
		record := fmt.Sprintf(`{"key":"counter-%03d","datatype":"counter","value":%d}`, i, i+1)
		input.WriteString(record + padding + "\n")
		want.WriteString(record + "\n")
	}

	c.testLoad(t, loadJob{
		input: input.String(),
		flags: []string{"--type=tallies"},
		verify: func(t *testing.T, bucket string) {
			export := c.run(t, "export", bucket, "--type=tallies", "--r=all")
			expectSameLines(t, export.Stdout.String(), want.String())
		},
	})
}
