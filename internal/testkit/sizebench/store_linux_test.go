package sizebench

import (
	"bytes"
	"math/rand/v2"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/storage"
)

// BenchmarkOverwrites measures the bytes that one node writes to its disk per random overwrite.
func BenchmarkOverwrites(b *testing.B) {
	keys := keyCount(b)
	n, writes := startFilled(b, 1, "--memory=4GiB")[0], (keys+3)/4
	for round := range setting(b, "ROUNDS", 1) {
		written, cpu := procField(b, n, "io", "write_bytes"), n.Metric(b, cpuMetric)
		putAll(b, n, 256, writes, func(i int) (string, []byte) { return keyOf(rand.IntN(keys)), valueOf(i, smallBytes) })
		written, cpu = procField(b, n, "io", "write_bytes")-written, n.Metric(b, cpuMetric)-cpu
		report("round %d of %d overwrites: %.1f KiB and %.0f µs of CPU time per write; the tables take %.0f MB",
			round+1, writes, written/1024/float64(writes), cpu*1e6/float64(writes), n.Metric(b, "cartwheel_storage_table_bytes")/1e6)
	}
}

// BenchmarkLargeNode fills and kills a node, restarts it with an empty page cache, and lets a second node join it.
func BenchmarkLargeNode(b *testing.B) {
	small, large := keyCount(b), keyCount(b)/400
	value := func(i int) []byte {
		if i < small {
			return valueOf(i, smallBytes)
		}
		return valueOf(i, largeBytes)
	}
	nodes := startFilled(b, 1, "--memory=4GiB")
	first, start := nodes[0], time.Now()
	putAll(b, first, 8, large, func(i int) (string, []byte) { return keyOf(small + i), value(small + i) })
	reportNodes(b, "wrote the large values", start, nodes)
	first.Kill()
	evict(b, first)

	start = time.Now()
	first.Start(b)
	e2e.Eventually(b, e2e.LongTimeout, "n1 is ready", first.CheckReady)
	reportNodes(b, "restarted and became ready", start, nodes)
	awaitHealthy(b, nodes)
	reportNodes(b, "restarted and rebuilt the trees", start, nodes)

	second := first.Lab.NewNode(b, "n2", b.TempDir(), "--join", first.Peer, "--memory=4GiB", "--drain=0s", "--default-allow-mult=false")
	nodes, start = append(nodes, second), time.Now()
	second.Start(b)
	e2e.Eventually(b, hangTimeout, "n2 is ready", second.CheckReady)
	awaitHealthy(b, nodes)
	reportNodes(b, "joined", start, nodes)
	stop(b, nodes...)
	verifyStore(b, second, small+large, value)
	report("n2 has all %d small and %d large values", small, large)
}

func reportNodes(b *testing.B, phase string, start time.Time, nodes []*e2e.Node) {
	report("%s in %.1f s", phase, time.Since(start).Seconds())
	for _, n := range nodes {
		report("  %s: tables %.0f MB, blobs %.0f MB; memory: anonymous %.0f MiB, mapped %.0f MiB; since its start: CPU %.1f s, read %.0f MB, wrote %.0f MB",
			n.Name, n.Metric(b, "cartwheel_storage_table_bytes")/1e6, n.Metric(b, "cartwheel_storage_blob_bytes")/1e6,
			procField(b, n, "status", "RssAnon")/1024, procField(b, n, "status", "RssFile")/1024,
			n.Metric(b, cpuMetric), procField(b, n, "io", "read_bytes")/1e6, procField(b, n, "io", "write_bytes")/1e6)
	}
}

// verifyStore checks that a stopped node stores exactly the first count keys, with the given values.
func verifyStore(b *testing.B, n *e2e.Node, count int, value func(i int) []byte) {
	s, err := storage.Open(storage.Config{Dir: storeDir(n)})
	check(b, err)
	defer func() { check(b, s.Close()) }()
	for p, keys := range keysByPartition(b, n, count) {
		check(b, s.Scan(storage.Scan{Partition: uint16(p), Visit: func(item storage.Item) bool {
			values := item.Object.Siblings
			if len(keys) == 0 || item.Key.Name != nameOf(keys[0]) || len(values) != 1 || !bytes.Equal(values[0].Value, value(keys[0])) {
				b.Errorf("the record %q is unexpected or has a wrong value (error: %v)", item.Key.Name, item.Err)
				return false
			}
			keys = keys[1:]
			return true
		}}))
		if len(keys) > 0 || b.Failed() {
			b.Fatalf("partition %d of %s differs, with %d keys left to verify", p, n.Name, len(keys))
		}
	}
}
