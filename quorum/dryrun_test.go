package quorum

import (
	"context"
	"fmt"
	"testing"

	"cartwheel/vclock"
)

// A dry run predicts the real outcome for every R and W, with and without fallback nodes, and with
// up to two owners down.
func TestDryRunPredictsOutcome(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		for down := range 3 {
			for level := Level(1); level <= 3; level++ {
				for _, strict := range []bool{false, true} {
					name := fmt.Sprintf("%d nodes, %d owners down, level %d, strict %t", nodes, down, level, strict)
					runCluster(t, nodes, 3, func(t *testing.T, c *testCluster) {
						owners := c.preferenceList(testKey)
						co := owners[0].coordinator
						if _, err := co.Put(context.Background(), newPutRequest("v", sloppyOptions(3), nil)); err != nil {
							t.Fatal(err)
						}
						c.takeDown(owners[3-down : 3]...)
						o := strictOptions(3)
						o.Sloppy, o.R, o.W, o.DW = !strict, level, level, level
						replicas, err := co.Explain(context.Background(), testKey, 3)
						if err != nil {
							t.Fatal(err)
						}
						read, write, err := co.Outlook(testKey, o, o, replicas)
						if err != nil {
							t.Fatal(err)
						}
						// Read first, because the write leaves a hint that could satisfy the read.
						_, err = co.Get(context.Background(), GetRequest{Key: testKey, Options: o})
						if ok := err == nil; ok != read.OK && !read.Perhaps {
							t.Errorf("%s: the read ends with %v, predicted was %+v", name, err, read)
						}
						if !read.OK && !read.Perhaps && (read.Level != "R" || read.Want != int(level) || read.Got != 3-down) {
							t.Errorf("%s: read %+v", name, read)
						}
						_, err = co.Put(context.Background(), newPutRequest("w", o, nil))
						if ok := err == nil; ok != write.OK {
							t.Errorf("%s: the write ends with %v, predicted was %+v", name, err, write)
						}
						if n := len(write.Asked) + len(write.StandIns); write.OK && n < int(level) || len(write.Asked) != 3-down {
							t.Errorf("%s: write %+v", name, write)
						}
						if len(read.Misses) != 0 {
							t.Errorf("%s: a value that all have may be missed: %+v", name, read)
						}
					})
				}
			}
		}
	}
}

// During a membership change, the dry run of a write requires both placements as the real write
// does, whichever owners are down.
func TestDryRunDuringMembershipChange(t *testing.T) {
	fails := 0
	for down := range 8 {
		for _, nodes := range []int{4, 5} {
			for _, strict := range []bool{false, true} {
				runCluster(t, nodes, 3, func(t *testing.T, c *testCluster) {
					stays, leaves, joins := startReplacement(t, c)
					for i, n := range []*testNode{stays[1], leaves, joins} {
						if down>>i&1 == 1 {
							c.takeDown(n)
						}
					}
					o := strictOptions(3)
					o.Sloppy = !strict
					replicas, err := stays[0].coordinator.Explain(context.Background(), testKey, 3)
					if err != nil {
						t.Fatal(err)
					}
					_, predicted, err := stays[0].coordinator.Outlook(testKey, o, o, replicas)
					if err != nil {
						t.Fatal(err)
					}
					if _, err = stays[0].put("v", o); (err == nil) != predicted.OK {
						t.Errorf("%d nodes, down %03b, strict %t: %v, predicted was %+v", nodes, down, strict, err, predicted)
					}
					if err != nil {
						fails++
					}
				})
			}
		}
	}
	if fails == 0 {
		t.Error("all writes succeed, which proves little")
	}
}

// If only one of three owners has a value, a read with R=2 may miss it, but a read with R=3 cannot.
func TestDryRunReportsMissableSiblings(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		if _, err := owners[0].coordinator.Put(context.Background(), newPutRequest("v", sloppyOptions(3), nil)); err != nil {
			t.Fatal(err)
		}
		newer := owners[0].object(testKey)
		o := strictOptions(3)
		for level, missed := range map[Level]int{1: 1, 2: 1, 3: 0} {
			o.R = level
			replicas, err := owners[0].coordinator.Explain(context.Background(), testKey, 3)
			if err != nil {
				t.Fatal(err)
			}
			replicas[1].Object, replicas[2].Object = vclock.Object{}, vclock.Object{}
			read, _, err := owners[0].coordinator.Outlook(testKey, o, o, replicas)
			if err != nil || len(read.Misses) != missed || missed == 1 && read.Misses[0] != newer.Siblings[0].Dot {
				t.Errorf("R=%d: %+v, %v", level, read, err)
			}
		}
	})
}
