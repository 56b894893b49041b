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

var allSteps = []string{"wait", "idle", "list", "join"}

// workload holds the parameters of a measurement, other than the number of nodes.
type workload struct {
	partitions, keys int
	period           time.Duration // how long an idle cluster is measured
	steps            []string
}

// runSteps runs the steps of w on a new cluster, and logs each result.
func runSteps(t *testing.T, nodes int, w workload) {
	output := t.Output()
	report := func(r Result) { fmt.Fprint(output, r) }
	if slices.Contains(w.steps, "wait") {
		synctest.Test(t, func(t *testing.T) { report(NewCluster(t, w.partitions).AwaitLastNode(nodes)) })
	}
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(t, w.partitions)
		report(c.Bootstrap(nodes))
		report(c.Load(w.keys, w.period))
		for _, step := range allSteps {
			if !slices.Contains(w.steps, step) {
				continue
			}
			switch step {
			case "idle":
				report(c.Idle(w.period))
			case "list":
				report(c.List())
			case "join":
				report(c.Join())
			}
		}
	})
}

// TestMeasure prints the costs of the clusters in CARTWHEEL_SCALE_NODES. Without that variable, it only checks that all
// steps work on a small cluster.
func TestMeasure(t *testing.T) {
	sizes := os.Getenv("CARTWHEEL_SCALE_NODES")
	if sizes == "" {
		runSteps(t, 4, workload{partitions: 16, keys: 100, period: 4 * time.Second, steps: allSteps})
		return
	}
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
	for nodes := range strings.SplitSeq(sizes, ",") {
		t.Run(fmt.Sprintf("nodes=%s", nodes), func(t *testing.T) {
			runSteps(t, number(nodes), workload{partitions: partitions, keys: 1000, period: 20 * time.Second, steps: steps})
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
		// About 17 heartbeats are expected. There are 25 if the feed's polls count as work in progress.
		if heartbeats := float64(r.Sent[Heartbeats].Messages) / r.Units; heartbeats < 10 || heartbeats > 21 {
			t.Errorf("a node sends %.1f heartbeats per second, want 10 to 21:\n%v", heartbeats, r)
		}
		if probes := r.Sent[Class(cluster.KindProbe)]; probes.Messages == 0 || probes.Bytes != probes.Messages*frameHeaderBytes {
			t.Errorf("the probes are %+v, want empty messages:\n%v", probes, r)
		}
	})
}
