package coverage

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"testing"

	"cartwheel/internal/data/props"
)

type ownerState int

const (
	healthy ownerState = iota
	hinted
	unreadable
)

// canMiss is the naive model. It tries every write quorum, and reports whether one of them can have left the write on
// none of the owners that are read. Up to otherHints hints may have taken the place of healthy owners.
func canMiss(states []ownerState, read []int, otherHints int) bool {
	for quorum := range uint(1) << len(states) {
		replaced := 0
		for _, m := range read {
			if quorum&(1<<m) != 0 && states[m] == healthy {
				replaced++
			}
		}
		if 2*bits.OnesCount(quorum) > len(states) && replaced <= otherHints {
			return true
		}
	}
	return false
}

// The rule must be safe, and must not refuse a partition without need.
func TestCoverEqualsNaiveModel(t *testing.T) {
	r := newUnreadRing(t)
	for seed := range uint64(5000) {
		random := rand.New(rand.NewPCG(seed, 1))
		owners, otherHints := random.Perm(1+random.IntN(7)), random.IntN(3)
		cover, states := Of(owners), make([]ownerState, len(owners))
		var readable []int
		for _, m := range owners {
			switch random.IntN(6) {
			case 0:
				states[m] = unreadable
				cover = cover.Without(m, "down")
				continue
			case 1:
				states[m] = hinted
				cover = cover.WithUnreadHints(m, "hints")
			}
			readable = append(readable, m)
		}
		if cover.IsCovered() == canMiss(states, readable, 0) {
			t.Fatalf("seed %d: IsCovered is %v for the states %v", seed, cover.IsCovered(), states)
		}

		reading := Reading{Ring: r, Owners: owners, Read: readable}
		for m, state := range states {
			if state == hinted || state == unreadable && random.IntN(2) == 0 {
				reading.UnreadHintsFor = append(reading.UnreadHintsFor, r.Members()[m].UUID)
			}
		}
		for i := range otherHints {
			switch other := 7 + i; random.IntN(3) {
			case 0:
				reading.Unreachable = append(reading.Unreachable, other)
			case 1:
				reading.UnreadHintsFor = append(reading.UnreadHintsFor, r.Members()[other].UUID)
			default:
				reading.UnreadHintsFor = append(reading.UnreadHintsFor, fmt.Sprint("removed-", i))
			}
		}

		bucket := props.Properties{W: props.Majority, RW: props.Majority, DW: 1, SloppyQuorum: true}
		if got := reading.MayMissWrites(bucket); got != canMiss(states, readable, otherHints) {
			t.Fatalf("seed %d: MayMissWrites is %v for the states %v and %d other hints", seed, got, states, otherHints)
		}
	}
}

func TestReasonsAreSortedDistinctAndLimited(t *testing.T) {
	gaps := Gaps{}
	for p := range uint16(10) {
		gaps[p] = Of([]int{0, 1, 2}).Without(0, fmt.Sprint("b", p)).Without(1, "a")
	}
	if got := gaps[3].Reason(); got != "a; b3" {
		t.Errorf("the reason of partition 3 is %q", got)
	}
	if got := fmt.Sprint(gaps.Partitions(), gaps.Reasons()); got != "[0 1 2 3 4 5 6 7 8 9] [a b0 b1 b2 b3 b4 b5 b6]" {
		t.Errorf("the partitions and reasons are %s", got)
	}
}
