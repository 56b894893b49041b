package tools

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// localRun is the part of the benchmark's documented JSON output that compares configurations.
type localRun struct {
	Cluster struct {
		Local   bool
		Latency string
	}
	Cells      []localConfigResult
	Conclusion struct {
		Recommendation struct{ Name, Summary string }
	}
}

type localConfigResult struct {
	Name         string
	Overlap      bool               `json:"r_plus_w_greater_than_n"`
	StaleReads   staleReads         `json:"stale_reads"`
	BeforeFaults []benchOp          `json:"ops_before_faults"`
	MachineLoad  map[string]float64 `json:"machine_load"`
	Events       []struct {
		Availability struct {
			Reads, Writes struct{ Sent, Succeeded int64 }
			StaleReads    staleReads `json:"stale_reads"`
		}
	}
}

type staleReads struct {
	Stale, Reads int64
	SameZone     *staleReads `json:"same_zone"`
	OtherZone    *staleReads `json:"other_zone"`
}

// runLocalBench runs a benchmark that starts its own cluster, and checks that it leaves no data
// behind.
func runLocalBench(t *testing.T, args ...string) (run localRun, output string) {
	t.Helper()
	file, temporary := filepath.Join(t.TempDir(), "run.json"), t.TempDir()
	// The endpoint of another cluster in the environment must not matter.
	env := []string{"TMPDIR=" + temporary, "CARTWHEEL_ENDPOINT=http://127.0.0.1:1"}
	p, code := lab.Run(t, e2e.LongTimeout, e2e.Command{Args: append(args, "--json", file), Env: env})
	output = p.Stdout.String()
	if code != 0 {
		t.Fatalf("exit code %d:\n%s%s", code, output, p.Stderr.String())
	}
	if left, err := os.ReadDir(temporary); err != nil || len(left) > 0 {
		t.Errorf("the temporary directory has %v: %v", left, err)
	}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &run)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Log("\n" + output)
	return run, output
}

// readmeBenchmark finds the benchmark command of the README.
var readmeBenchmark = regexp.MustCompile(`(?m)^\$ bin/cartwheel (bench .*)$`)

// TestReadmeBenchmark runs the README's benchmark. Unless the long form is enabled, it measures
// only two of the four configurations, for a short time. It repeats them with a longer time if the
// machine was too busy to collect enough samples.
func TestReadmeBenchmark(t *testing.T) {
	t.Parallel()
	readme := lab.ReadFile(t, "README.md")
	command := readmeBenchmark.FindStringSubmatch(readme)
	if command == nil {
		t.Fatal("the README has no benchmark command")
	}
	var run localRun
	var output string
	for _, seconds := range []int{1, 4, 16} {
		args := strings.Fields(command[1])
		if !longtest.Enabled() {
			args = append(args, "--matrix", "R=1,W=1 R=1,W=3", "--keys", "50", "--warm-up", "0s",
				"--for", fmt.Sprint(3*seconds, "s"), "--staleness-for", fmt.Sprint(seconds, "s"))
		}
		run, output = runLocalBench(t, args...)
		if !slices.ContainsFunc(run.Cells, func(c localConfigResult) bool {
			return c.StaleReads.Reads < 10 || len(c.BeforeFaults) < 3 || c.Events[0].Availability.Reads.Sent == 0
		}) {
			break
		}
	}
	if !run.Cluster.Local || run.Cluster.Latency != "regions" || len(run.Cells) < 2 {
		t.Fatalf("got %+v", run)
	}
	for _, c := range run.Cells {
		during := c.Events[0].Availability
		if c.Overlap != (c.Name != "N=3 R=1 W=1") || c.Overlap != (c.StaleReads.Stale+during.StaleReads.Stale == 0) {
			t.Errorf("%s: R+W>N is %v, with the stale reads %+v and during the fault %+v", c.Name, c.Overlap, c.StaleReads, during.StaleReads)
		}
		// With W=3, a write needs at least 60 ms to reach all three regions, and cannot succeed
		// while the third node is down.
		if write := c.BeforeFaults[2].Latency.Min; strings.HasSuffix(c.Name, "W=3") && (write < 59_000 || during.Writes.Succeeded > 0) {
			t.Errorf("%s: the fastest write took %v µs, and %d succeeded during the fault", c.Name, write, during.Writes.Succeeded)
		}
	}
	if r := run.Conclusion.Recommendation; strings.HasSuffix(r.Name, "W=3") || !strings.Contains(output, "\nConclusion\n"+r.Summary+"\n") {
		t.Errorf("the recommendation %+v cannot survive the kill, or does not start the conclusion", r)
	}
	for _, firstColumn := range []string{"configuration", "fault"} {
		line := regexp.MustCompile(`(?m)^` + firstColumn + ` .*`).FindString(readme)
		heading := strings.Join(strings.Fields(line), " ")
		if heading == "" || !strings.Contains(strings.Join(strings.Fields(output), " "), heading) {
			t.Errorf("the output lacks the heading %q of the README's table:\n%s", heading, output)
		}
	}
}

// TestBenchShowsSloppyQuorumsInAPartition checks the trade-off that docs/measure/benchmark.md
// shows: with R+W>N, sloppy quorums return stale reads during a partition, and strict quorums fail
// requests instead.
func TestBenchShowsSloppyQuorumsInAPartition(t *testing.T) {
	t.Parallel()
	var run localRun
	for _, length := range []string{"6s", "12s", "30s"} { // On a busy machine, all probes of a short run may time out.
		run, _ = runLocalBench(t, "bench", "--local", "5", "--r", "2", "--w", "2", "--during", "partition",
			"--for", length, "--rate", "100", "--clients", "5", "--keys", "50", "--warm-up", "0s", "--staleness=false")
		if len(run.Cells) != 2 || run.Cells[1].Name != "N=3 R=2 W=2 strict" || !run.Cells[0].Overlap {
			t.Fatalf("got %+v", run.Cells)
		}
		if run.Cells[0].Events[0].Availability.StaleReads.Stale > 0 {
			break
		}
	}
	sloppy, strict := run.Cells[0].Events[0].Availability, run.Cells[1].Events[0].Availability
	if sloppy.StaleReads.Stale == 0 || strict.StaleReads.Stale > 0 || strict.Writes.Succeeded == strict.Writes.Sent {
		t.Errorf("sloppy: %+v, strict: %+v", sloppy, strict)
	}
}

// With local quorums, reads see the writes of their own zone, and both zones serve requests while they are cut apart.
func TestBenchShowsLocalQuorums(t *testing.T) {
	t.Parallel()
	for _, length := range []string{"3s", "12s", "30s"} { // On a busy machine, all probes of a short run may time out.
		run, _ := runLocalBench(t, "bench", "--local", "4", "--zones", "2", "--latency", "60ms", "--during", "partition",
			"--matrix", "r=local_quorum,w=local_quorum", "--for", length, "--rate", "20", "--clients", "4", "--keys", "50",
			"--warm-up", "0s", "--staleness=false")
		c := run.Cells[0]
		same, other := c.Events[0].Availability.StaleReads.SameZone, c.Events[0].Availability.StaleReads.OtherZone
		if c.Name != "N=2 per zone R=local_quorum W=local_quorum" || c.Overlap || same.Stale > 0 || other.Stale != other.Reads {
			t.Fatalf("got %+v, with the stale reads %+v in the same zone and %+v in the other zone", c, same, other)
		}
		if same.Reads > 0 && other.Reads > 0 {
			return
		}
	}
	t.Error("the zones did not serve local quorums during the partition")
}

// The probes understand the responses for counters and sets. With R=1 W=1, reads across a cut are stale,
// but some other reads are not.
func TestBenchProbesDataTypes(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"increment", "set-add"} {
		var got staleReads
		for _, length := range []string{"3s", "12s", "30s"} { // On a busy machine, all probes of a short run may time out.
			run, _ := runLocalBench(t, "bench", "--local", "3", "--workload", name, "--matrix", "r=1,w=1", "--during", "cut",
				"--for", length, "--rate", "300", "--keys", "5", "--warm-up", "0s", "--staleness=false")
			got = run.Cells[0].Events[0].Availability.StaleReads
			if got.Stale > 0 && got.Stale < got.Reads {
				break
			}
		}
		if got.Stale == 0 || got.Stale == got.Reads {
			t.Errorf("%s: %d of %d reads were stale", name, got.Stale, got.Reads)
		}
	}
}
