package sizebench

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// jobCost holds the figures of one job. Those of CPU time and of the disk count per key.
type jobCost [costColumns]float64

const (
	serverMicros = iota
	commandMicros
	diskBytes
	keysPerSecond
	commandMiB
	costColumns
)

var jobCostHeader = fmt.Sprintf("%11s %11s %11s %11s %11s",
	"server µs", "command µs", "disk bytes", "keys/s", "command MiB")

func (c jobCost) String() string {
	return fmt.Sprintf("%11.1f %11.1f %11.0f %11.0f %11.1f",
		c[serverMicros], c[commandMicros], c[diskBytes], c[keysPerSecond], c[commandMiB])
}

func (c jobCost) formatRatios(baseline jobCost) string {
	var cells []string
	for column := range c {
		ratio := "-"
		if baseline[column] > 0 {
			ratio = fmt.Sprintf("%.2f", c[column]/baseline[column])
		}
		cells = append(cells, fmt.Sprintf("%11s", ratio))
	}
	return strings.Join(cells, " ")
}

func medianCost(rounds []jobCost) (medians jobCost) {
	for column := range medians {
		var values []float64
		for _, cost := range rounds {
			values = append(values, cost[column])
		}
		medians[column] = median(values)
	}
	return medians
}

// measureJob runs a command against the first node, and writes its standard output to a file. The
// servers' figures include the flushes and compactions that follow the job.
func measureJob(b *testing.B, binary *e2e.Lab, nodes []*e2e.Node, keys int, output string, args ...string) jobCost {
	stdout, err := os.Create(output)
	check(b, err)
	defer stdout.Close()

	env := []string{"CARTWHEEL_ENDPOINT=http://" + nodes[0].HTTP, "XDG_CACHE_HOME=" + b.TempDir()}
	serverSecondsBefore, writtenBefore := settledUsage(b, nodes)
	commandSecondsBefore := exitedChildrenSeconds(b)

	start := time.Now()
	command := binary.Start(b, e2e.Command{Args: args, Env: env, Stdout: stdout})
	peakKiB := watchMemory(b, command)
	elapsed := time.Since(start)
	if code := command.ExitCode(); code != 0 {
		b.Fatalf("%q exited with code %d", args, code)
	}

	commandSeconds := exitedChildrenSeconds(b)
	serverSeconds, written := settledUsage(b, nodes)
	return jobCost{
		serverMicros:  1e6 * (serverSeconds - serverSecondsBefore) / float64(keys),
		commandMicros: 1e6 * (commandSeconds - commandSecondsBefore) / float64(keys),
		diskBytes:     (written - writtenBefore) / float64(keys),
		keysPerSecond: float64(keys) / elapsed.Seconds(),
		commandMiB:    peakKiB / 1024,
	}
}

// settledUsage waits for a quiet disk, and returns the nodes' totals since their start.
func settledUsage(b *testing.B, nodes []*e2e.Node) (cpuSeconds, writtenBytes float64) {
	awaitQuietDisk(b, nodes)
	for _, n := range nodes {
		writtenBytes += procField(b, n, "io", "write_bytes")
	}
	return sumMetric(b, nodes, cpuMetric), writtenBytes
}

// exitedChildrenSeconds returns the CPU time of all child processes that have exited. During a job,
// only the command exits.
func exitedChildrenSeconds(b *testing.B) float64 {
	var usage syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_CHILDREN, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}

// watchMemory waits until a command exits, and returns the peak of its memory without mapped files.
// It takes samples, because the kernel's own peak includes the pages of the binary.
func watchMemory(b *testing.B, command *e2e.Process) (peakKiB float64) {
	const sampleInterval = 20 * time.Millisecond

	for start := time.Now(); !command.ExitsWithin(sampleInterval); {
		if time.Since(start) > hangTimeout {
			b.Fatalf("the command has not exited within %v", hangTimeout)
		}
		peakKiB = max(peakKiB, anonymousKiB(b, command.Pid()))
	}
	return peakKiB
}

// anonymousKiB returns 0 for a process that has just exited.
func anonymousKiB(b *testing.B, pid int) (size float64) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
		return 0
	}
	check(b, err)

	if _, value, hasMemory := strings.Cut(string(status), "\nRssAnon:"); hasMemory {
		_, err = fmt.Sscan(value, &size)
		check(b, err)
	}
	return size
}
