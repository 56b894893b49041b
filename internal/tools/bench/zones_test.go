package bench

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/tools/bench/result"
	"cartwheel/internal/tools/chaos/control"
)

var threeNodes = result.Cluster{Members: 3, N: 3}

func zonedCluster(sizes ...int) result.Cluster {
	c := result.Cluster{Zones: map[string]int{}}
	for i, size := range sizes {
		c.Zones[fmt.Sprint("z", i+1)] = size
		c.Members += size
	}
	return c
}

// satisfies reports whether a set of owners meets a quorum in some zone. Each bit of set is an owner, and owners has
// their number in each zone.
func satisfies(set uint, level string, owners []int, n int) bool {
	if !result.IsZoneQuorum(level) {
		return bits.OnesCount(set) >= quorumSize(level, n)
	}
	majorities := 0
	for _, size := range owners {
		if 2*bits.OnesCount(set&(1<<size-1)) > size {
			majorities++
		}
		set >>= size
	}
	return majorities == len(owners) || level == result.LocalQuorum && majorities > 0
}

// The column R+W>N is compared with a search for disjoint quorums. It must never promise too much, and it must be exact
// if each zone has three members and three replicas.
func TestOverlapOfZoneQuorums(t *testing.T) {
	levels := []string{"1", "2", "3", "4", "5", "quorum", "all", result.LocalQuorum, result.EachQuorum}
	for _, tc := range []struct {
		members, owners []int
		exact           bool
	}{
		{[]int{3, 3}, []int{3, 3}, true}, {[]int{3, 3, 3}, []int{3, 3, 3}, true}, {[]int{7}, []int{5}, true},
		{[]int{6, 6}, []int{5, 1}, false}, {[]int{4, 4}, []int{4, 2}, false}, {[]int{5, 2, 2}, []int{3, 2, 1}, false},
	} {
		n := zonedCluster(tc.owners...).Members
		for _, r := range levels {
			for _, w := range levels {
				want := true
				for set := range uint(1 << n) {
					if satisfies(set, r, tc.owners, n) && satisfies(set^(1<<n-1), w, tc.owners, n) {
						want = false
					}
				}
				if got := quorumsOverlap(result.Levels{N: n, R: r, W: w}, zonedCluster(tc.members...)); got != want && (got || tc.exact) {
					t.Errorf("%+v, R=%s W=%s: the overlap is %t, want %t", tc, r, w, got, want)
				}
			}
		}
	}
}

func TestMatrixZones(t *testing.T) {
	m, err := ParseMatrix("zones")
	if err != nil {
		t.Fatal(err)
	}
	cells, err := m.Configurations(6)
	const want = "N=6 R=1 W=1 [r=1|w=1]; N=6 R=local_quorum W=local_quorum [r=local_quorum|w=local_quorum]; " +
		"N=6 R=local_quorum W=each_quorum [r=local_quorum|w=each_quorum]; N=6 R=4 W=4 [r=4|w=4]"
	if got := describeConfigurations(cells); err != nil || got != want {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestPartitionCutsOffTheLastZone(t *testing.T) {
	var cluster control.State
	for i, zone := range strings.Fields("z1 z2 z1 z2 z1") {
		cluster.Nodes = append(cluster.Nodes, control.Node{Name: fmt.Sprint("n", i+1), Zone: zone})
	}
	f := planFault("partition", cluster)
	if !slices.Equal(f.injectSteps, control.PartitionSteps([]string{"n2", "n4"}, []string{"n1", "n3", "n5"})) || len(f.reachable) != 5 {
		t.Errorf("got %+v", f)
	}
}
