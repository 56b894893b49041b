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

	"cartwheel/internal/cluster"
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

// TestIdleBudget checks the wiring of the limits on background traffic, in the smallest cluster where all of them apply.
func TestIdleBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, 16)
		c.Bootstrap(17)
		c.request("POST", bucketPath+"/changes?follow=false", "")
		watcher := c.open("GET", bucketPath+"/changes", "")
		defer watcher.Close()
		time.Sleep(3 * time.Second)
		r := c.Idle(6 * time.Second)
		// Without the limits, there would be 42 heartbeats, and each probe would return a status of about 2 KiB.
		if heartbeats := float64(r.Sent[Heartbeats].Messages) / r.Units; heartbeats < 10 || heartbeats > 25 {
			t.Errorf("a node sends %.1f heartbeats per second, want 10 to 25:\n%v", heartbeats, r)
		}
		if probes := r.Sent[Class(cluster.KindProbe)]; probes.Messages == 0 || probes.Bytes != probes.Messages*frameHeaderBytes {
			t.Errorf("the probes are %+v, want empty messages:\n%v", probes, r)
		}
	})
}
