package operations

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// BenchmarkImport measures a last pass into an empty bucket, and reports the CPU time and the peak memory of the importer.
// CARTWHEEL_IMPORT_KEYS and CARTWHEEL_IMPORT_BYTES set the number and the size of the values.
func BenchmarkImport(b *testing.B) {
	setting := func(name, standard string) int {
		n, err := strconv.Atoi(cmp.Or(os.Getenv(name), standard))
		if err != nil {
			b.Fatalf("%s: %v", name, err)
		}
		return n
	}
	keys := setting("CARTWHEEL_IMPORT_KEYS", "1000")
	value := riakText(strings.Repeat("x", setting("CARTWHEEL_IMPORT_BYTES", "100")))
	node := lab.StartDev(b, "--nodes", "1", "--partitions", "16", "--durability", "os")
	e2e.Eventually(b, e2e.ShortTimeout, "dev is ready", func() error { return node.Stdout.CheckContains("\nready") })

	peakKiB := 0
	start := childrenCPUTime(b)
	for round := 0; b.Loop(); round++ {
		b.StopTimer()
		riak := startFakeRiak(b)
		for i := range keys {
			riak.set("", fmt.Sprint("b", round), fmt.Sprintf("key-%08d", i), value)
		}
		b.StartTimer()

		p := lab.Start(b, e2e.Command{Args: []string{"import", "--replace", "--from-riak", riak.url, "--endpoint", node.HTTPAddr(0)}})
		for !p.ExitsWithin(20 * time.Millisecond) {
			peakKiB = max(peakKiB, peakResidentKiB(p.Pid()))
		}
		if err := p.Stdout.CheckContains(fmt.Sprintf("; %d copied", keys)); err != nil || p.ExitCode() != 0 {
			b.Fatalf("%v: %s", err, p.Stderr.String())
		}
	}
	b.ReportMetric((childrenCPUTime(b)-start).Seconds()/float64(b.N), "cpu-s/op")
	b.ReportMetric(float64(peakKiB)/1024, "peak-MiB")
}

// childrenCPUTime returns the CPU time of the child processes that have exited.
func childrenCPUTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_CHILDREN, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// peakResidentKiB returns 0 for a process that has just exited.
func peakResidentKiB(pid int) (n int) {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	_, rest, _ := strings.Cut(string(status), "VmHWM:")
	_, _ = fmt.Sscan(rest, &n)
	return n
}
