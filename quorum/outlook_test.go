package quorum

import (
	"context"
	"fmt"
	"testing"

	"cartwheel/vclock"
)

// What is foretold is what happens: for each R and W, with and without fallbacks, and any owners away.
func TestOutlook(t *testing.T) {
	for _, nodes := range []int{3, 5} {
		for down := range 3 {
			for level := Level(1); level <= 3; level++ {
				for _, strict := range []bool{false, true} {
					name := fmt.Sprintf("%d nodes, %d owners away, level %d, strict %t", nodes, down, level, strict)
					bubble(t, nodes, 3, func(t *testing.T, c *testCluster) {
						owners := c.owners(testKey)
						co := owners[0].coordinator
						if _, err := co.Put(context.Background(), putOf("v", sloppy(3), nil)); err != nil {
							t.Fatal(err)
						}
						c.down(owners[3-down : 3]...)
						o := defaults(3)
						o.Sloppy, o.R, o.W, o.DW = !strict, level, level, level
						replicas, err := co.Explain(context.Background(), testKey, 3)
						if err != nil {
							t.Fatal(err)
						}
						read, write, err := co.Outlook(testKey, o, o, replicas)
						if err != nil {
							t.Fatal(err)
						}
						// The read first: the write leaves a hint that answers a read.
						_, err = co.Get(context.Background(), GetRequest{Key: testKey, Options: o})
						if ok := err == nil; ok != read.OK && !read.Perhaps {
							t.Errorf("%s: the read ends with %v, foretold was %+v", name, err, read)
						}
						if !read.OK && !read.Perhaps && (read.Level != "R" || read.Want != int(level) || read.Got != 3-down) {
							t.Errorf("%s: read %+v", name, read)
						}
						_, err = co.Put(context.Background(), putOf("w", o, nil))
						if ok := err == nil; ok != write.OK {
							t.Errorf("%s: the write ends with %v, foretold was %+v", name, err, write)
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

// While owners change a write needs both placements, and so does what is foretold of it: whoever is away.
func TestOutlookWhileOwnersChange(t *testing.T) {
	fails := 0
	for down := range 8 {
		for _, nodes := range []int{4, 5} {
			for _, strict := range []bool{false, true} {
				bubble(t, nodes, 3, func(t *testing.T, c *testCluster) {
					stays, leaves, joins := changing(t, c)
					for i, n := range []*node{stays[1], leaves, joins} {
						if down>>i&1 == 1 {
							c.down(n)
						}
					}
					o := defaults(3)
					o.Sloppy = !strict
					replicas, err := stays[0].coordinator.Explain(context.Background(), testKey, 3)
					if err != nil {
						t.Fatal(err)
					}
					_, foretold, err := stays[0].coordinator.Outlook(testKey, o, o, replicas)
					if err != nil {
						t.Fatal(err)
					}
					if _, err = stays[0].put("v", o); (err == nil) != foretold.OK {
						t.Errorf("%d nodes, away %03b, strict %t: %v, foretold was %+v", nodes, down, strict, err, foretold)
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

// A value that one of three owners has is missed by some reads of two, and by none of three.
func TestOutlookMayMiss(t *testing.T) {
	bubble(t, 3, 3, func(t *testing.T, c *testCluster) {
		owners := c.owners(testKey)
		if _, err := owners[0].coordinator.Put(context.Background(), putOf("v", sloppy(3), nil)); err != nil {
			t.Fatal(err)
		}
		newer := owners[0].object(testKey)
		o := defaults(3)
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
