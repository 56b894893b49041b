package clustertest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"cartwheel/internal/testkit/longtest"
)

const maxN = 5

// choice is one combination of the things that the law must not depend on.
type choice struct {
	quorums
	source source
	write  *writeKind
	read   *readKind
	places places
}

func (c choice) String() string {
	return fmt.Sprintf("%s, %s then %s, %+v", c.settings(), c.write.name, c.read.name, c.places)
}

func (c choice) settings() string {
	return fmt.Sprintf("N=%d R=%d W=%d on the %s", c.n, c.r, c.w, c.source)
}

type quorums struct{ n, r, w int }

// quorumsWithSum returns all quorums with R+W = N+excess.
func quorumsWithSum(excess int) (all []quorums) {
	for n := 1; n <= maxN; n++ {
		for r := 1; r < n+excess; r++ {
			all = append(all, quorums{n, r, n + excess - r})
		}
	}
	return all
}

// source says where R and W are set.
type source string

const (
	onRequest source = "request"
	onBucket  source = "bucket"
	onType    source = "type"
)

var sources = []source{onRequest, onBucket, onType}

// places says which nodes receive the write and the read.
type places struct {
	writerOwns, readerOwns bool
	areNear                bool // both nodes are at one site
	ownersAtWriter         int  // how many owners the writer's site has, or 0 for any number
}

func allPlaces() (all []places) {
	for bits := range 8 {
		all = append(all, places{writerOwns: bits&1 != 0, readerOwns: bits&2 != 0, areNear: bits&4 != 0})
	}
	return all
}

// disjointPlaces puts W owners at the writer's site, and the other owners at the reader's site.
func disjointPlaces(q quorums) places {
	return places{writerOwns: true, readerOwns: true, ownersAtWriter: q.w}
}

func (c choice) isPossible() bool {
	needsTwoOwners := c.places.writerOwns && c.places.readerOwns
	lacksParameters := !c.write.acceptsQuorums() && c.source == onRequest
	fitsValue := slices.Contains(c.read.families, c.write.family) && c.read.canTell(c.write)
	lacksType := c.write.family == legacy && c.source == onType
	return fitsValue && !lacksType && !lacksParameters && (c.n > 1 || !needsTwoOwners)
}

// allChoices returns the full product in a random order.
func allChoices(t *testing.T) (all []choice) {
	for _, q := range quorumsWithSum(1) {
		for _, source := range sources {
			for i := range len(writes) * len(reads) {
				for _, p := range allPlaces() {
					all = append(all, choice{q, source, &writes[i/len(reads)], &reads[i%len(reads)], p})
				}
			}
		}
	}
	all = slices.DeleteFunc(all, func(c choice) bool { return !c.isPossible() })

	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// groupBySettings divides the choices among clusters, because feeds and queries read whole buckets.
func groupBySettings(all []choice) map[string][]choice {
	groups := map[string][]choice{}
	for _, c := range all {
		groups[c.settings()] = append(groups[c.settings()], c)
	}
	return groups
}

func trialsFor(choices []choice) (trials []*trial) {
	for _, c := range choices {
		trials = append(trials, &trial{choice: c})
	}
	return trials
}

// coverPairs returns choices in which each possible pair of two decisions occurs. It prefers the
// choices that add many pairs.
func coverPairs(all []choice) (chosen []choice) {
	covered := map[[2]any]bool{}
	for _, minGain := range []int{4, 2, 1} {
		for _, c := range all {
			pairs := slices.DeleteFunc(c.pairs(), func(pair [2]any) bool { return covered[pair] })
			if len(pairs) < minGain {
				continue
			}

			chosen = append(chosen, c)
			for _, pair := range pairs {
				covered[pair] = true
			}
		}
	}
	return chosen
}

func (c choice) pairs() [][2]any {
	decisions := []any{c.quorums, c.source, c.write, c.read, c.places}
	pairs := make([][2]any, 0, 10)
	for i, first := range decisions {
		for _, second := range decisions[:i] {
			pairs = append(pairs, [2]any{first, second})
		}
	}
	return pairs
}
