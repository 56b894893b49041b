package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"
)

// The kinds of the risks that report repeated short outages. They are not findings of [Evaluate],
// because they outlast their cause, and scripts wait for findings to clear.
const (
	KindCrashes = "crashes"
	KindFlaps   = "flaps"
)

// StabilityWindow is the time for which a crash, a flap or a restart counts.
const StabilityWindow = 30 * time.Minute

// These counts raise a warning. deploy/prometheus/alerts.yml has the same numbers.
const (
	manyCrashes  = 3
	manyFlaps    = 5
	manyRestarts = 5 // Restarts may be graceful, and some procedures need several in a row.
)

// maxUnstableMembers limits the risks of each kind, so that they do not bury the other risks.
const maxUnstableMembers = 5

// Stability holds the short outages that a member has counted within [StabilityWindow].
type Stability struct {
	Crashes  int            `json:"crashes,omitempty"`  // of the member itself
	Flaps    map[string]int `json:"flaps,omitempty"`    // of its connections, by the other member
	Restarts map[string]int `json:"restarts,omitempty"` // of other members, including graceful ones
}

// inWindow ends the description of a count.
var inWindow = fmt.Sprintf("in the last %.0f minutes", StabilityWindow.Minutes())

// stabilityByMember returns the counts of the members that have reported any, by name.
func (c Cluster) stabilityByMember() map[string]*Stability {
	counts := map[string]*Stability{}
	for _, m := range c.Members {
		if report := m.currentReport(); report != nil && report.Stability != nil {
			counts[m.Name] = report.Stability
		}
	}
	return counts
}

// checkCrashes adds a risk for each member that keeps crashing. If a member cannot report its own
// crashes, because it is down, the others' counts of its restarts decide.
func (rc *riskChecker) checkCrashes() {
	counts := rc.stabilityByMember()
	restarts := map[string]int{}
	for _, observed := range counts {
		for name, count := range observed.Restarts {
			restarts[name] = max(restarts[name], count)
		}
	}

	var descriptions []string
	for _, m := range rc.membersByName() {
		own, hasOwnCount := counts[m.Name]
		switch {
		case hasOwnCount && own.Crashes >= manyCrashes:
			descriptions = append(descriptions, fmt.Sprintf("%s has crashed %d times %s", m.Name, own.Crashes, inWindow))
		case !hasOwnCount && restarts[m.Name] >= manyRestarts:
			descriptions = append(descriptions, fmt.Sprintf("%s has restarted %d times %s", m.Name, restarts[m.Name], inWindow))
		}
	}

	rc.addUnstable(KindCrashes, descriptions,
		"find the cause in the logs of the node, its supervisor and the kernel; look for a lack of memory or a failing liveness probe")
}

// checkFlaps adds risks that together cover all flapping links. Both ends of a link report it, so
// each risk names the member with the most remaining links, which is the most likely cause.
func (rc *riskChecker) checkFlaps() {
	links := findFlappingLinks(rc.stabilityByMember())

	var descriptions []string
	for len(links) > 0 {
		name := links.mostAffected()
		others := slices.Sorted(maps.Keys(links[name]))
		count := slices.Max(slices.Collect(maps.Values(links[name])))

		descriptions = append(descriptions, fmt.Sprintf("%s has lost contact with other members (%s) %d times %s",
			name, abbreviateList(others), count, inWindow))
		links.remove(name)
	}

	rc.addUnstable(KindFlaps, descriptions,
		"check the network between these members, and whether one of them is overloaded or gets paused")
}

// addUnstable adds a warning for each of the first descriptions. The last one counts the others.
func (rc *riskChecker) addUnstable(kind string, descriptions []string, advice string) {
	if omitted := len(descriptions) - maxUnstableMembers; omitted > 0 {
		descriptions = descriptions[:maxUnstableMembers]
		descriptions[maxUnstableMembers-1] += fmt.Sprintf(", and the same problem affects %d more", omitted)
	}

	for _, description := range descriptions {
		rc.add(Warning, kind, description, advice)
	}
}

// flappingLinks holds the flaps of each link under the names of both ends, in either order.
type flappingLinks map[string]map[string]int

// findFlappingLinks returns the links for which at least one end has counted manyFlaps.
func findFlappingLinks(counts map[string]*Stability) flappingLinks {
	links := flappingLinks{}
	for observer, observed := range counts {
		for other, flaps := range observed.Flaps {
			if flaps >= manyFlaps {
				links.raise(observer, other, flaps)
				links.raise(other, observer, flaps)
			}
		}
	}
	return links
}

func (l flappingLinks) raise(from, to string, flaps int) {
	if l[from] == nil {
		l[from] = map[string]int{}
	}
	l[from][to] = max(l[from][to], flaps)
}

// mostAffected returns the member with the most links, and among those the first by name.
func (l flappingLinks) mostAffected() string {
	names := slices.Sorted(maps.Keys(l))
	return slices.MaxFunc(names, func(a, b string) int { return cmp.Compare(len(l[a]), len(l[b])) })
}

// remove deletes the links of a member, and the members that have no links left.
func (l flappingLinks) remove(name string) {
	for other := range l[name] {
		delete(l[other], name)
		if len(l[other]) == 0 {
			delete(l, other)
		}
	}
	delete(l, name)
}
