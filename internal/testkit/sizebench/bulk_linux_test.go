package sizebench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// bulkJobs lists the jobs in the order in which they run.
var bulkJobs = []string{"load", "load --replace", "backup", "restore --fast", "export", "drop"}

// bulkBinary is a binary that provides both the nodes and the commands.
type bulkBinary struct {
	name  string
	lab   *e2e.Lab
	costs map[string][]jobCost // by job, with one element for each round
}

// BenchmarkBulkJobs measures the costs per key of the jobs that pass over a whole bucket.
func BenchmarkBulkJobs(b *testing.B) {
	binaries := []bulkBinary{{"binary", labFor(b, "BINARY"), map[string][]jobCost{}}}
	if os.Getenv("CARTWHEEL_BENCH_BASELINE") != "" {
		binaries = append(binaries, bulkBinary{"baseline", labFor(b, "BASELINE"), map[string][]jobCost{}})
	}

	first := writeBulkInput(b, 1)
	second := writeBulkInput(b, 2)
	report("%d keys with values of %d bytes on 3 nodes", first.keys, first.valueBytes)
	report("%-24s %s", "", jobCostHeader)

	for round := range setting(b, "ROUNDS", 1) {
		for i := range binaries {
			binaries[(round+i)%len(binaries)].runJobs(b, first, second) // The binaries take turns to go first.
		}
	}

	reportBulkSummary(binaries)
}

// runJobs runs and checks each job once. The input second replaces the values of first.
func (binary bulkBinary) runJobs(b *testing.B, first, second bulkInput) {
	dir := b.TempDir()
	backup := filepath.Join(dir, "backup")
	output := filepath.Join(dir, "output")

	var nodes []*e2e.Node
	measure := func(job string, args ...string) {
		cost := measureJob(b, binary.lab, nodes, first.keys, output, args...)
		binary.costs[job] = append(binary.costs[job], cost)
		report("%-15s %-8s %v", job, binary.name, cost)
	}

	nodes = startBulkCluster(b, binary.lab)
	measure("load", "load", bucket, first.path)
	first.checkBucket(b, nodes[2])

	measure("load --replace", "load", bucket, second.path, "--replace")
	second.checkBucket(b, nodes[2])

	measure("backup", "backup", backup, "--bucket", bucket, "--strict") // The export checks every key of the backup.
	discardCluster(b, nodes)

	nodes = startBulkCluster(b, binary.lab)
	measure("restore --fast", "restore", backup, "--fast")
	second.checkBucket(b, nodes[2])

	emptyRecordCaches(b, nodes)
	measure("export", "export", bucket)
	second.checkExport(b, output)

	emptyRecordCaches(b, nodes)
	measure("drop", "bucket", "drop", bucket, "--yes")
	checkKeyCount(b, nodes[2], 0)

	discardCluster(b, nodes)
	check(b, os.RemoveAll(dir))
}

// startBulkCluster starts three nodes that keep siblings, so that the checks can find duplicates.
func startBulkCluster(b *testing.B, binary *e2e.Lab) []*e2e.Node {
	nodes := lab.StartClusterWithBinary(b, binary, 3, "--drain=0s", "--memory=1GiB", "--reap-after=never")
	awaitHealthy(b, nodes)
	return nodes
}

func emptyRecordCaches(b *testing.B, nodes []*e2e.Node) {
	stop(b, nodes...)
	e2e.Restart(b, nodes, nodes...)
	awaitHealthy(b, nodes)
}

func discardCluster(b *testing.B, nodes []*e2e.Node) {
	stop(b, nodes...)
	for _, n := range nodes {
		check(b, os.RemoveAll(n.Dir))
	}
}

// reportBulkSummary prints the medians of each job, and their ratios if there is a baseline.
func reportBulkSummary(binaries []bulkBinary) {
	report("%-24s %s", "medians", jobCostHeader)
	for _, job := range bulkJobs {
		var medians []jobCost
		for _, binary := range binaries {
			cost := medianCost(binary.costs[job])
			medians = append(medians, cost)
			report("%-15s %-8s %v", job, binary.name, cost)
		}

		if len(medians) == 2 {
			report("%-15s %-8s %s", job, "ratio", medians[0].formatRatios(medians[1]))
		}
	}

	for _, binary := range binaries {
		compare := func(job, other string) string {
			ratio := medianCost(binary.costs[job])[serverMicros] / medianCost(binary.costs[other])[serverMicros]
			return fmt.Sprintf("%s takes %.2f times as much as %s", job, ratio, other)
		}
		report("CPU time of the %s's servers: %s, and %s",
			binary.name, compare("load --replace", "load"), compare("export", "backup"))
	}
}
