package tools

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/tools/bench/result"
)

// check must find the workloads cas and lock linearizable, in the long form also under faults, and
// bench must measure all four steps of consistency. Both tools must drop their buckets afterwards.
func TestCheckAndBenchUseLinearizableKeys(t *testing.T) {
	t.Parallel()
	d := startChaos(t)
	// On a busy machine, a short phase may end before any of its operations does. bench is then
	// repeated with longer phases.
	run := func(args ...string) string {
		t.Helper()
		args = append(args, "--endpoint", d.HTTPAddr(0)+","+d.HTTPAddr(1)+","+d.HTTPAddr(2))
		p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: args})
		if code != 0 && args[0] == "bench" {
			t.Log(p.Stderr.String())
			p, code = lab.Run(t, e2e.LongTimeout, e2e.Command{Args: append(args, "--for", "3s", "--staleness-for", "5s")})
		}
		if code != 0 || strings.Contains(p.Stderr.String(), "could not drop") {
			t.Fatalf("%v: exit code %d:\n%s%s", args, code, p.Stdout.String(), p.Stderr.String())
		}
		t.Log(p.Stdout.String())
		return p.Stdout.String()
	}

	file := filepath.Join(t.TempDir(), "bench.json")
	table := run("bench", "--matrix", "consistency", "--keys", "8", "--warm-up", "0", "--for", "300ms", "--staleness-for", "600ms",
		"--timeout", "1m", "--json", file)
	var measured result.Run
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &measured)
	}
	if err != nil || len(measured.Cells) != 4 {
		t.Fatalf("%d cells: %v", len(measured.Cells), err)
	}
	for i, step := range []string{"eventual", "session", "quorum", "linearizable"} {
		c := measured.Cells[i]
		if c.Consistency != step || c.Staleness == nil || c.Ops[0].NotFound > 0 && i > 1 || !strings.Contains(table, "\n"+step+"  ") {
			t.Fatalf("the step %s is missing or incomplete: %+v", step, c)
		}
		if missed := c.Staleness.Versions[0]; (step == "session" || step == "linearizable") && (c.StaleReads.Stale > 0 || missed.Fresh < missed.Reads) {
			t.Errorf("the step %s has stale reads: %+v, %+v", step, c.StaleReads, missed)
		}
	}

	load := []string{"--for", "1s", "--clients", "8", "--keys", "2", "--timeout", "1m"}
	if longtest.Enabled() {
		load = []string{"--for", "40s", "--chaos", d.controlURL()}
	}
	if out := run(append([]string{"check", "--workload", "linearizable"}, load...)...); strings.Count(out, "result: linearizable") != 2 {
		t.Errorf("a result is missing:\n%s", out)
	}
}
