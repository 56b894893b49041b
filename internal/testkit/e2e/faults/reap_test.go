package faults

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// TestPlantedReapingBugsAreFound removes one safety rule of tombstone reaping at a time, and checks
// that the test for that rule, which is in the package's clustertest, then fails.
func TestPlantedReapingBugsAreFound(t *testing.T) {
	const round, serve = "internal/repair/reap/round.go", "internal/repair/reap/serve.go"
	for _, bug := range []struct {
		name, test string
		edits      []e2e.Edit
	}{
		{"hints checked only once", "TestReapingChecksForHintsTwice", []e2e.Edit{{File: round, Old: "after[i].HandedOff != before[i].HandedOff", New: "false"}}},
		{"no grace period", "TestReapingWaitsForStalledRequest", []e2e.Edit{{File: serve, Old: "r.cfg.Grace.Wait(ctx)", New: "ctx.Err()"}}},
		{"one member is not consulted", "TestReapingWaitsForAHintHolder", []e2e.Edit{{File: round, Old: "		v := &votes[i]\n", New: `		v := &votes[i]
			if k := "\x07default\x01bk"; !rnd.view.Ring.Owns(i, rnd.view.Ring.Partition(k), 0) {
				v.Cutoff = rnd.dueCutoff()
				return nil
			}
`}}},
		{"reap epoch ignored", "TestRollbackDoesNotResurrectReapedKeys", []e2e.Edit{{File: "internal/repair/reap/epochs.go", Old: "if ep.stale.Load() {", New: "if false {"}}},
		{"tombstone dropped on restore", "TestBackupsOfFirstFormatRestore", []e2e.Edit{{File: "internal/data/backup/decide.go", Old: "case !lived && reaped:", New: "case !lived:"}}},
		{"expiry decided by the leader's clock only", "TestReapingWaitsForTheSlowestClock", []e2e.Edit{{File: round, Old: "rnd.chooseCutoffAndEpoch(rnd.rollVotes)",
			New: "rnd.chooseCutoffAndEpoch(rnd.rollVotes[view.Self:][:1])"}}},
	} {
		t.Run(bug.name, func(t *testing.T) {
			overlay, err := lab.WriteOverlay(bug.test, bug.edits...)
			if err != nil {
				t.Fatal(err)
			}
			tests := filepath.Join(filepath.Dir(bug.edits[0].File), "clustertest")
			requireTest(t, tests, bug.test)
			if !longtest.Enabled() {
				return
			}
			test := e2e.GoCommand(t.Context(), "test", "-vet=off",
				"-overlay", overlay, "-run", "^"+bug.test+"$", "./"+tests)
			test.Dir, test.Env = lab.Root, append(os.Environ(), "CGO_ENABLED=0")
			out, err := test.CombinedOutput()
			_, failure, failed := strings.Cut(string(out), "--- FAIL: "+bug.test)
			if !failed {
				t.Fatalf("%s does not find the bug: %v\n%s", bug.test, err, out)
			}
			t.Logf("%.300s", failure)
		})
	}
	if !longtest.Enabled() {
		t.Skip("the bugs still match the source; make test-long also rebuilds the tests with each of them")
	}
}

// requireTest fails unless a directory of the repository declares the named test.
func requireTest(t *testing.T, dir, name string) {
	files, err := filepath.Glob(filepath.Join(lab.Root, dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}

	for _, file := range files {
		source := lab.ReadFile(t, filepath.Join(dir, filepath.Base(file)))
		if strings.Contains(source, "func "+name+"(") {
			return
		}
	}
	t.Fatalf("%s has no test %s", dir, name)
}

// TestReapUnderLoad drops a bucket of a million keys while 32 clients read and write another
// bucket. No request may fail, and all tombstones must be reaped. The test reports how long that
// takes and how much it slows the clients.
func TestReapUnderLoad(t *testing.T) {
	if !longtest.Enabled() {
		t.Skip("this test measures throughput and needs an idle machine; make test-long runs it")
	}
	const keys = 1_000_000
	nodes, file := lab.StartCluster(t, 3), filepath.Join(t.TempDir(), "doomed.csv")
	rows := []byte("id,value\n")
	for i := range keys {
		rows = fmt.Appendf(rows, "k%d,%080d\n", i, i)
	}
	if err := os.WriteFile(file, rows, 0o644); err != nil {
		t.Fatal(err)
	}
	startCommand := func(args ...string) *e2e.Process {
		return lab.Start(t, e2e.Command{Args: append(args, "--endpoint", "http://"+nodes[0].HTTP)})
	}
	awaitSuccess := func(p *e2e.Process) {
		if code := p.Wait(t, 3*e2e.LongTimeout); code != 0 {
			t.Fatalf("exit code %d: %s", code, p.Stderr.String())
		}
	}
	awaitSuccess(startCommand("load", "doomed", file, "--key", "id"))
	clients := newBenchLoad(t, nodes, 50_000)
	clients.measureWhile(t, forIntervals(2)) // Let the stores compact the initial data.
	baseline := clients.measureWhile(t, forIntervals(4))

	start, drop := time.Now(), startCommand("bucket", "drop", "doomed", "--yes")
	// The clients pause after these intervals. The drop then finishes sooner, so more tombstones
	// become due at the same time.
	deleting := clients.measureWhile(t, forIntervals(5))
	awaitSuccess(drop)
	deleted := time.Now()
	anyNodeReports := func(metric string) bool {
		return slices.ContainsFunc(nodes, func(n *e2e.Node) bool { return n.Metric(t, metric) > 0 })
	}
	var waiting, reclaiming measurements
	for !anyNodeReports("cartwheel_tombstones_reaped_total") {
		phase, wasReclaiming := &waiting, anyNodeReports("cartwheel_storage_reclaiming")
		interval := clients.measureWhile(t, forIntervals(1))
		if wasReclaiming || anyNodeReports("cartwheel_storage_reclaiming") {
			phase = &reclaiming
		}
		phase.rates, phase.p99s = append(phase.rates, interval.rates...), append(phase.p99s, interval.p99s...)
		if time.Since(deleted) > e2e.LongTimeout {
			t.Fatal("nothing is reaped")
		}
	}
	reaping := clients.measureWhile(t, func() bool { return anyNodeReports("cartwheel_tombstones") })
	t.Attr("reaped", fmt.Sprint(time.Since(deleted).Round(time.Second), " after the last delete, ", time.Since(start).Round(time.Second), " after the first"))
	t.Attr("baseline", baseline.compareTo(baseline))
	t.Attr("deleting", deleting.compareTo(baseline))
	t.Attr("reclaiming", reclaiming.compareTo(baseline))
	t.Attr("waiting", waiting.compareTo(baseline))
	t.Attr("reaping", reaping.compareTo(baseline))
	t.Attr("afterwards", clients.measureWhile(t, forIntervals(3)).compareTo(baseline))
	for _, n := range nodes {
		if got := n.Metric(t, "cartwheel_tombstones_reaped_total"); got < keys {
			t.Errorf("%s has reaped %.0f records", n.Name, got)
		}
	}
}
