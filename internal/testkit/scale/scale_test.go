package scale

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var allSteps = []string{"idle", "list", "index", "feed", "fail", "join", "reap"}

// runSteps runs the selected steps on a new cluster, and passes each result to report. period is the duration of the
// measurements of an idle cluster.
func runSteps(t *testing.T, nodes, partitions int, period time.Duration, steps []string, report func(...Result)) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, partitions)
		report(c.Bootstrap(nodes))
		report(c.Load(period))
		for _, step := range allSteps {
			if !slices.Contains(steps, step) {
				continue
			}
			switch step {
			case "idle":
				report(c.Idle(period))
			case "list":
				report(c.List()...)
			case "index":
				report(c.Index())
			case "feed":
				report(c.Feed(period / 2)...)
			case "fail":
				report(c.Fail(period / 2)...)
			case "join":
				report(c.Join())
			case "reap":
				report(c.Reap())
			}
		}
	})
}

// TestMeasure prints the costs of the clusters in CARTWHEEL_SCALE_NODES. By default it measures four nodes.
func TestMeasure(t *testing.T) {
	number := func(text string) int {
		n, err := strconv.Atoi(text)
		if err != nil {
			t.Fatalf("a CARTWHEEL_SCALE variable is invalid: %v", err)
		}
		return n
	}
	steps := allSteps
	if list := os.Getenv("CARTWHEEL_SCALE_STEPS"); list != "" {
		steps = strings.Split(list, ",")
	}
	for _, step := range steps {
		if !slices.Contains(allSteps, step) {
			t.Fatalf("CARTWHEEL_SCALE_STEPS has the unknown step %q; use some of %v", step, allSteps)
		}
	}
	partitions := number(cmp.Or(os.Getenv("CARTWHEEL_SCALE_PARTITIONS"), "0"))
	for nodes := range strings.SplitSeq(cmp.Or(os.Getenv("CARTWHEEL_SCALE_NODES"), "4"), ",") {
		t.Run(fmt.Sprintf("nodes=%s", nodes), func(t *testing.T) {
			runSteps(t, number(nodes), partitions, 20*time.Second, steps, func(results ...Result) {
				for _, r := range results {
					fmt.Fprint(t.Output(), r)
				}
			})
		})
	}
}
