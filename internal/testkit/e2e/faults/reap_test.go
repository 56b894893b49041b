package faults

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
)

// TestPlantedBugsOfDeletes leaves out one rule at a time, and wants the test of that rule to fail.
func TestPlantedBugsOfDeletes(t *testing.T) {
	if !e2e.IsLong() {
		t.Skip("it builds the tests anew for each bug; make test-long runs it")
	}
	const round, serve = "internal/repair/reap/round.go", "internal/repair/reap/serve.go"
	for _, bug := range []struct {
		name, test string
		edits      []e2e.Edit
	}{
		{"hints looked for once", "TestReapingChecksForHintsTwice", []e2e.Edit{{File: round, Old: "after[i].Passed != before[i].Passed", New: "false"}}},
		{"no grace period", "TestReapingWaitsForStalledRequest", []e2e.Edit{{File: serve, Old: "r.cfg.Grace.Wait(ctx)", New: "ctx.Err()"}}},
		{"without the word of one member", "TestReapingWaitsForAHintHolder", []e2e.Edit{{File: round, Old: "		w := &words[i]\n", New: `		w := &words[i]
			if k := "\x07default\x01bk"; !x.view.Ring.Owns(i, x.view.Ring.Partition(k), 0) {
				w.Cutoff = x.cutoff()
				return nil
			}
`}}},
		{"reap number ignored", "TestRollbackDoesNotResurrectReapedKeys", []e2e.Edit{{File: "internal/repair/reap/ledger.go", Old: "if l.outdated.Load() {", New: "if false {"}}},
		{"tombstone dropped on restore", "TestBackupsOfFirstFormatRestore", []e2e.Edit{{File: "internal/data/backup/decide.go", Old: "case !lived && reaped:", New: "case !lived:"}}},
		{"expiry judged by the leader only", "TestReapingWaitsForTheSlowestClock", []e2e.Edit{{File: round, Old: "x.readClocks(x.roll)", New: "x.readClocks(x.roll[v.Self:][:1])"}}},
	} {
		t.Run(bug.name, func(t *testing.T) {
			overlay, err := lab.WriteOverlay(bug.test, bug.edits...)
			if err != nil {
				t.Fatal(err)
			}
			test := exec.CommandContext(t.Context(), "go", "test", "-trimpath", "-tags", "nethttpomithttp2", "-vet=off",
				"-overlay", overlay, "-run", "^"+bug.test+"$", "./node")
			test.Dir, test.Env = lab.Root, append(os.Environ(), "CGO_ENABLED=0")
			out, err := test.CombinedOutput()
			_, failure, failed := strings.Cut(string(out), "--- FAIL: "+bug.test)
			if !failed {
				t.Fatalf("%s does not find it: %v\n%s", bug.test, err, out)
			}
			t.Logf("%.300s", failure)
		})
	}
}

// TestReapUnderLoad drops a bucket of a million keys while 32 clients read and write another one. No request may fail, and
// all tombstones have to go. How long that takes and what it costs the clients, the figures say.
func TestReapUnderLoad(t *testing.T) {
	if !e2e.IsLong() {
		t.Skip("it measures, and needs the machine to itself; make test-long runs it")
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
	start := func(args ...string) *e2e.Process {
		return lab.Start(t, e2e.Command{Args: append(args, "--endpoint", "http://"+nodes[0].HTTP)})
	}
	finish := func(p *e2e.Process) {
		if code := p.Wait(t, 3*e2e.LongTimeout); code != 0 {
			t.Fatalf("exit code %d: %s", code, p.Stderr.String())
		}
	}
	finish(start("load", "doomed", file, "--key", "id"))
	clients := newSteadyLoad(t, nodes, 50_000)
	clients.during(t, times(2)) // the stores compact what has filled them
	calm := clients.during(t, times(4))

	began, drop := time.Now(), start("bucket", "drop", "doomed", "--yes")
	deleting := clients.during(t, times(5)) // then the clients pause: the faster the keys go, the more are due at once
	finish(drop)
	deleted := time.Now()
	anywhere := func(metric string) bool {
		return slices.ContainsFunc(nodes, func(n *e2e.Node) bool { return n.Metric(t, metric) > 0 })
	}
	var waiting, reclaiming turns
	for !anywhere("cartwheel_tombstones_reaped_total") {
		kind, was := &waiting, anywhere("cartwheel_storage_reclaiming")
		turn := clients.during(t, times(1))
		if was || anywhere("cartwheel_storage_reclaiming") {
			kind = &reclaiming
		}
		kind.rates, kind.p99s = append(kind.rates, turn.rates...), append(kind.p99s, turn.p99s...)
		if time.Since(deleted) > e2e.LongTimeout {
			t.Fatal("nothing is reaped")
		}
	}
	reaping := clients.during(t, func() bool { return anywhere("cartwheel_tombstones") })
	t.Attr("reaped", fmt.Sprint(time.Since(deleted).Round(time.Second), " after the last delete, ", time.Since(began).Round(time.Second), " after the first"))
	t.Attr("calm", calm.beside(calm))
	t.Attr("deleting", deleting.beside(calm))
	t.Attr("reclaiming", reclaiming.beside(calm))
	t.Attr("waiting", waiting.beside(calm))
	t.Attr("reaping", reaping.beside(calm))
	t.Attr("afterwards", clients.during(t, times(3)).beside(calm))
	for _, n := range nodes {
		if got := n.Metric(t, "cartwheel_tombstones_reaped_total"); got < keys {
			t.Errorf("%s has reaped %.0f records", n.Name, got)
		}
	}
}
