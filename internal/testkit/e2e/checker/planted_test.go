package checker

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// plantedBug is a deliberate bug, together with a fault scenario in which the checker must find it.
type plantedBug struct {
	name           string
	edits          []e2e.Edit
	violationKinds []string // Any of these kinds of violation counts as finding the bug.

	nodes     int
	endpoints []int    // the numbers of the nodes that the checker uses, starting at 1
	duration  string   // how long the checker's load runs
	flags     []string // additional flags of the checker
	// faults has one line "SECONDS OPERATION NODE..." for each fault to inject. The seconds count
	// from the start of the load.
	faults string
	// longScenario leaves the run without the bug to "make test-long".
	longScenario bool
}

// maxSeeds limits how many seeds are tried to find a planted bug. Chance decides which keys a fault
// hits, so one detection is enough. The correct binary runs with only one seed.
const maxSeeds = 6

// alwaysPlanted is the only bug that "make e2e" builds and searches for. It needs no faults, so it is the cheapest.
const alwaysPlanted = "dropped-siblings"

// TestCheckFindsPlantedBugs proves that "cartwheel check" can fail. The checker must report a
// violation for each planted bug, and none for the same scenario without the bug.
func TestCheckFindsPlantedBugs(t *testing.T) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, p := range plantedBugs {
		// Run all scenarios at once, regardless of -parallel, because they mostly wait.
		wg.Go(func() { t.Run(p.name, p.testIsFound) })
		wg.Go(func() {
			t.Run(p.name+"-not-planted", func(t *testing.T) {
				if p.longScenario {
					longtest.SkipUnlessEnabled(t, "the other scenarios")
				}
				v := p.runScenario(t, lab, 1)
				t.Attr("not_planted_"+p.name, v.String())
				if v.exitCode != 0 || !v.Clean {
					t.Errorf("the checker failed without the bug: %s\n%s", v, v.formatViolations())
				}
			})
		})
	}
}

func TestPlantedBugsMatchTheSource(t *testing.T) {
	for _, p := range plantedBugs {
		if _, err := lab.WriteOverlay(p.name, p.edits...); err != nil {
			t.Error(err)
		}
	}
}

// testIsFound builds the binary with the bug, and checks that the checker finds the bug with at
// least one seed.
func (p plantedBug) testIsFound(t *testing.T) {
	if p.name != alwaysPlanted {
		longtest.SkipUnlessEnabled(t, alwaysPlanted)
	}
	planted, err := lab.BuildWithBug(p.name, p.edits...)
	if err != nil {
		t.Fatal(err)
	}
	for seed := 1; seed <= maxSeeds; seed++ {
		v := p.runScenario(t, planted, seed)
		if v.exitCode == 1 && slices.ContainsFunc(p.violationKinds, func(kind string) bool { return v.Kinds[kind] > 0 }) {
			t.Attr("planted_"+p.name, v.String())
			return
		}
		t.Logf("not found with seed %d: %s", seed, v)
	}
	t.Errorf("no violation of the kinds %v with %d seeds", p.violationKinds, maxSeeds)
}

// checkResult is the output of "cartwheel check --json", together with the exit code.
type checkResult struct {
	Clean      bool
	Kinds      map[string]int `json:"violation_kinds"`
	Violations []struct{ Kind, Workload, Key, Text string }
	Workloads  []struct{ Operations, Unknown int }
	exitCode   int
}

// String summarizes the result in one line, with the number of violations of each kind.
func (v checkResult) String() string {
	found := "clean"
	if !v.Clean {
		var kinds []string
		for _, kind := range slices.Sorted(maps.Keys(v.Kinds)) {
			kinds = append(kinds, fmt.Sprintf("%d %s", v.Kinds[kind], kind))
		}
		found = strings.Join(kinds, ", ")
	}
	operations, unknown := 0, 0
	for _, w := range v.Workloads {
		operations, unknown = operations+w.Operations, unknown+w.Unknown
	}
	return fmt.Sprintf("%s, exit code %d, %d operations (%d unknown)", found, v.exitCode, operations, unknown)
}

// formatViolations returns the first violations, one per line.
func (v checkResult) formatViolations() string {
	const maxShown = 20
	var b strings.Builder
	for _, a := range v.Violations[:min(maxShown, len(v.Violations))] {
		fmt.Fprintf(&b, "%s: %s/%s: %s\n", a.Kind, a.Workload, a.Key, a.Text)
	}
	return b.String()
}

// runScenario injects the faults into a new cluster that runs the binary of clusterLab, and returns
// the checker's result. The checker itself always runs the correct binary. The history is saved as
// a test artifact.
func (p plantedBug) runScenario(t *testing.T, clusterLab *e2e.Lab, seed int) (v checkResult) {
	t.Helper()
	d := clusterLab.StartChaosDev(t, p.nodes)
	history := filepath.Join(t.ArtifactDir(), fmt.Sprintf("history-%d.ndjson", seed))
	settle := 20 * time.Second // With a bug, the replicas may never converge.
	if clusterLab == lab {
		settle = e2e.ShortTimeout
	}
	args := []string{
		"check", "--keep", "--json", "--seed", strconv.Itoa(seed), "--history", history, "--endpoint", endpointURLs(d, p.endpoints),
		"--for", p.duration, "--clients", "8", "--settle", settle.String(),
	}
	check := lab.Start(t, e2e.Command{Args: append(args, p.flags...)})
	e2e.Eventually(t, e2e.ShortTimeout, "the load starts", func() error {
		if !check.Running() {
			t.Fatalf("check has exited:\n%s", check.Stderr.String())
		}
		_, err := os.Stat(history)
		return err
	})
	start := time.Now()
	for line := range strings.Lines(p.faults) {
		words := strings.Fields(line)
		after, err := strconv.ParseFloat(words[0], 64)
		if err != nil {
			t.Fatal(err)
		}
		e2e.Sleep(t.Context(), time.Until(start.Add(time.Duration(after*float64(time.Second)))))
		if err := d.Chaos(words[1], words[2:]...); err != nil {
			t.Fatalf("%s: %v", strings.TrimSpace(line), err)
		}
	}
	v.exitCode = check.Wait(t, e2e.LongTimeout)
	if err := json.Unmarshal([]byte(check.Stdout.String()), &v); err != nil {
		t.Fatalf("check: exit code %d: %v\n%s", v.exitCode, err, check.Stderr.String())
	}
	if code := d.Stop(t, os.Interrupt); code != 0 {
		t.Errorf("dev: exit code %d:\n%s", code, d.Stderr.String())
	}
	return v
}

// endpointURLs returns the value of --endpoint for the nodes with the given numbers, which start at
// 1.
func endpointURLs(d *e2e.Dev, nodes []int) string {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, "http://"+d.HTTPAddr(n-1))
	}
	return strings.Join(urls, ",")
}
