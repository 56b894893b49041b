package upgrades

import (
	"bytes"
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// This version copies the data of the latest release as tables, and that release copies it back. The
// release then opens the store with those tables, after a crash.
func TestCopiesWithLatestRelease(t *testing.T) {
	t.Parallel()
	const count = 3000
	records := e2e.Records{Bucket: "b"}
	release := latestRelease.newLab(t)

	older := lab.StartClusterWithBinary(t, release, 1, "--partitions", "8")[0]
	loadRecords(t, older, records, count)

	newer := lab.NewNode(t, "n2", filepath.Join(t.TempDir(), "n2"), "--join", older.Peer)
	nodes := []*e2e.Node{older, newer}
	e2e.Restart(t, nodes, newer)

	awaitCopy := func(to *e2e.Node, keys float64) {
		e2e.Eventually(t, e2e.LongTimeout, to.Name+" has copied all keys", func() error {
			if repaired := repairedKeys(t, nodes); repaired < keys {
				return fmt.Errorf("%v keys were copied", repaired)
			}
			if !to.ClusterView(t).Settled {
				return fmt.Errorf("the ring of %s is changing", to.Name)
			}
			return e2e.CheckRepaired(t, nodes)
		})
		e2e.ExpectReplicasInSync(t, to, records.Bucket, count, records.Key)
	}
	awaitCopy(newer, count)
	newer.ExpectIngested(t, count/2)

	older.Stop(t, syscall.SIGTERM)
	older.Wipe(t)
	e2e.Restart(t, nodes, older)
	awaitCopy(older, 2*count)

	// This write is only in the log, which the tables must not make look flushed.
	lab.AwaitCommandOutput(t, newer, "", "put", "b", "last", "after the copy", "--w", "2")
	older.Stop(t, syscall.SIGTERM)
	newer.Kill()
	newer.Lab = release
	newer.Start(t)

	for _, i := range []int{0, count / 2, count - 1} {
		lab.AwaitCommandOutput(t, newer, string(records.Value(nil, i)), "get", "b", records.Key(i), "--r", "1")
	}
	lab.AwaitCommandOutput(t, newer, "after the copy", "get", "b", "last", "--r", "1")

	e2e.Restart(t, nodes, older)
	awaitCopy(newer, 0)
	if repaired := repairedKeys(t, nodes); repaired > 0 {
		t.Errorf("%v keys needed repair after the downgrade", repaired)
	}
}

func repairedKeys(t *testing.T, nodes []*e2e.Node) (sum float64) {
	t.Helper()
	for _, n := range nodes {
		sum += n.Metric(t, "cartwheel_antientropy_repaired_keys_total")
	}
	return sum
}

func loadRecords(t *testing.T, n *e2e.Node, records e2e.Records, count int) {
	t.Helper()
	var lines bytes.Buffer
	if err := records.WriteLines(&lines, 0, count); err != nil {
		t.Fatal(err)
	}

	load := e2e.Command{Args: []string{"load", records.Bucket, "-", "--endpoint", "http://" + n.HTTP}, Stdin: &lines}
	if _, code := lab.Run(t, e2e.LongTimeout, load); code != 0 {
		t.Fatalf("the load exited with code %d", code)
	}
}
