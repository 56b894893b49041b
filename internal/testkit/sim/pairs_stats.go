package sim

import (
	"fmt"
	"strings"
)

// A pair consists of one of these features and one of these conditions.
const (
	featureLocks, featureSessions, featureIndexes, featureFeeds = "locks", "sessions", "indexes", "feeds"

	withTTL, withResolve, withDrop, withRestore, withFullDisk, withGrowth = "ttl", "resolve", "drop", "restore", "full disk", "growth"
)

var (
	pairFeatures   = []string{featureLocks, featureSessions, featureIndexes, featureFeeds}
	pairConditions = []string{withTTL, withResolve, withDrop, withRestore, withFullDisk, withGrowth}
)

// pair is a string, so that it can be a key in the JSON of an Outcome.
type pair string

func pairOf(feature, condition string) pair { return pair(feature + " with " + condition) }

// PairStats counts what the pair histories have checked.
type PairStats struct {
	Histories int
	Met       map[pair]int   // successful operations of a feature under a condition
	Elements  map[string]int // see elementHistory.check
	Exempt    map[string]int // by reason
}

func newPairStats() PairStats {
	return PairStats{Met: map[pair]int{}, Elements: map[string]int{}, Exempt: map[string]int{}}
}

func (s *PairStats) add(p PairStats) {
	if s.Met == nil {
		*s = newPairStats()
	}
	s.Histories += p.Histories
	addCounts(s.Met, p.Met)
	addCounts(s.Elements, p.Elements)
	addCounts(s.Exempt, p.Exempt)
}

func addCounts[K comparable](sum, counts map[K]int) {
	for key, n := range counts {
		sum[key] += n
	}
}

// row describes how often a feature has met each condition, and reports whether it has met them all.
func (s PairStats) row(feature string) (text string, hasMetAll bool) {
	var cells []string
	hasMetAll = true
	for _, condition := range pairConditions {
		n := s.Met[pairOf(feature, condition)]
		cells, hasMetAll = append(cells, fmt.Sprintf("%s %d", condition, n)), hasMetAll && n > 0
	}
	return strings.Join(cells, ", "), hasMetAll
}

// countMeeting counts a successful operation of a feature under the operator's current condition, and under
// the properties that have affected the operation.
func (p *pairs) countMeeting(feature string, metTTL, metResolve bool) {
	p.record(func() {
		for condition, met := range map[string]bool{p.condition: p.condition != "", withTTL: metTTL, withResolve: metResolve} {
			if met {
				p.stats.Met[pairOf(feature, condition)]++
			}
		}
	})
}
