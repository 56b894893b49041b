package sizebench

import (
	"fmt"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// BenchmarkRepairReads measures the data that three nodes read to catch up on missed writes, and to reap expired keys.
func BenchmarkRepairReads(b *testing.B) {
	const changes = 1000
	stride := keyCount(b) / changes
	if stride == 0 {
		b.Fatalf("CARTWHEEL_BENCH_KEYS must be at least %d", changes)
	}
	nodes := startFilled(b, 3, "--memory=1GiB", "--reap-after=1s")
	stop(b, nodes...)
	changedKey := func(i int) string { return keyOf(i * stride) }

	b.Run("catch-up", func(b *testing.B) {
		meter := startCold(b, nodes)
		stop(b, nodes[2])
		putAll(b, nodes[0], 16, changes, func(i int) (string, []byte) { return changedKey(i), valueOf(i+1, smallBytes) })
		meter.reportPhase(b, "1,000 overwrites without n3", nodes[:2])
		e2e.Restart(b, nodes, nodes[2])
		awaitHealthy(b, nodes)
		awaitQuietDisk(b, nodes)
		meter.reportPhase(b, "catching up", nodes)
		e2e.ExpectReplicasInSync(b, nodes[0], bucket, changes, changedKey)
		stop(b, nodes...)
	})
	b.Run("reap", func(b *testing.B) {
		meter := startCold(b, nodes)
		pipeline := e2e.Pipeline{Addr: nodes[0].HTTP, Connections: 16, Depth: 1, Timeout: e2e.ShortTimeout}
		check(b, pipeline.Run(changes, func(dst []byte, i int) []byte {
			return e2e.AppendPut(dst, "/v1/buckets/"+bucket+"/keys/"+changedKey(i)+"-expiring?w=all&ttl=1", valueOf(i, smallBytes))
		}, func(_ int, r e2e.PipelineResponse) error {
			if r.Status/100 != 2 {
				return fmt.Errorf("status %d: %s", r.Status, r.Body)
			}
			return nil
		}))
		e2e.Eventually(b, hangTimeout, "all replicas are reaped", func() error {
			if reaped := int(sumMetric(b, nodes, "cartwheel_tombstones_reaped_total")); reaped < changes*len(nodes) {
				return fmt.Errorf("%d records have been reaped", reaped)
			}
			return nil
		})
		awaitQuietDisk(b, nodes)
		meter.reportPhase(b, "writing and reaping 1,000 keys", nodes)
		stop(b, nodes...)
	})
}

// readMeter holds the bytes that each process had read from the disk at the end of the previous phase.
type readMeter map[*e2e.Process]float64

// startCold starts the nodes with an empty page cache, so that the first use of any page counts as a read from the disk.
// The pages that the start has read stay cached, and so do not count again when a node restarts.
func startCold(b *testing.B, nodes []*e2e.Node) readMeter {
	evict(b, nodes...)
	pinCachedPages(b, nodes[0].Lab.Binary)
	e2e.Restart(b, nodes, nodes...)
	for _, n := range nodes {
		pinCachedPages(b, storeDir(n))
	}
	if procField(b, nodes[0], "io", "read_bytes") == 0 {
		b.Skip("needs a TMPDIR on a disk whose reads the kernel counts")
	}
	awaitHealthy(b, nodes)
	awaitQuietDisk(b, nodes)
	meter := readMeter{}
	meter.reportPhase(b, "starting", nodes)
	return meter
}

func (m readMeter) reportPhase(b *testing.B, phase string, nodes []*e2e.Node) {
	var megabytes []float64
	var sum float64
	for _, n := range nodes {
		read := procField(b, n, "io", "read_bytes") - m[n.Process]
		m[n.Process] += read
		megabytes, sum = append(megabytes, read/1e6), sum+read
	}
	stored := sumMetric(b, nodes, "cartwheel_storage_table_bytes")
	report("%s: the nodes read %.1f MB, together %.1f MB or %.2f%% of their %.0f MB", phase, megabytes, sum/1e6, 100*sum/stored, stored/1e6)
}
