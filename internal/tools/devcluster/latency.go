package devcluster

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"cartwheel/internal/tools/chaos"
	"cartwheel/internal/tools/chaos/control"
)

// latency is the configured latency of the cluster's network. Its slices are never modified in place.
type latency struct {
	preset string             // a result of control.ParseLatency
	delays []control.Link     // set by the delay operation, sorted by node number
	slow   []control.SlowNode // set by the slow operation, sorted by node number
}

// latencyOf returns the latency settings in s: the preset, the delays of single links, and the slow
// nodes.
func latencyOf(s control.State) latency { return latency{s.Latency, s.Delays, s.Slow} }

// numberOf returns 4 for the node "n4", and 2 for the zone "z2". This package assigns the names, so they always have that form.
func numberOf(name string) int {
	number, _ := strconv.Atoi(strings.TrimLeft(name, "nz"))
	return number
}

// annotateState returns s with the latency settings, the sites of the nodes and the resulting links
// filled in.
func (l latency) annotateState(s control.State) control.State {
	s.Latency, s.Delays, s.Slow, s.Links = l.preset, l.delays, l.slow, []control.Link{}
	s.Nodes = slices.Clone(s.Nodes)
	type added struct{ roundTrip, jitter time.Duration }
	byLink, byNode := map[[2]string]added{}, map[string]added{}
	for _, d := range l.delays {
		byLink[[2]string{d.From, d.To}] = added{control.Duration(d.RoundTripMS), control.Duration(d.JitterMS)}
	}
	for _, n := range l.slow {
		byNode[n.Node] = added{control.Duration(n.RoundTripMS), control.Duration(n.JitterMS)}
	}
	for i, n := range s.Nodes {
		s.Nodes[i].Site = control.NoSite
		allLinksAreEqual := n.Zone == "" && control.IsSingleRoundTrip(l.preset)
		if l.preset != "" && !allLinksAreEqual {
			s.Nodes[i].Site = control.Site(numberOf(cmp.Or(n.Zone, n.Name)))
		}
	}
	for i, a := range s.Nodes {
		for _, b := range s.Nodes[i+1:] {
			link, slowA, slowB := byLink[[2]string{a.Name, b.Name}], byNode[a.Name], byNode[b.Name]
			total := control.PresetRoundTrip(l.preset, a.Site, b.Site) + link.roundTrip + slowA.roundTrip + slowB.roundTrip
			if total > 0 {
				s.Links = append(s.Links, control.Link{From: a.Name, To: b.Name,
					RoundTripMS: control.Milliseconds(total), JitterMS: control.Milliseconds(link.jitter + slowA.jitter + slowB.jitter)})
			}
		}
	}
	return s
}

// planDelay plans replacing the delay of the links between two nodes or zones.
func planDelay(current control.State, r control.Request) (plan, error) {
	if r != (control.Request{From: r.From, To: r.To, Delay: r.Delay, Jitter: r.Jitter}) {
		return plan{}, rejectf(http.StatusBadRequest, `invalid fields for /chaos/delay; use {"from", "to", "delay", "jitter"}`)
	}
	from, to, err := findLinkEnds(current, r)
	if err != nil {
		return plan{}, err
	}
	delay, jitter, err := control.ParseDelay(r.Delay, r.Jitter)
	if err != nil {
		return plan{}, rejectf(http.StatusBadRequest, "%v", err)
	}
	next := latencyOf(current)
	for _, ends := range linksBetween(from, to) {
		link := control.Link{From: ends.From, To: ends.To, RoundTripMS: control.Milliseconds(delay), JitterMS: control.Milliseconds(jitter)}
		if numberOf(link.From) > numberOf(link.To) {
			link.From, link.To = link.To, link.From
		}
		next.delays = replaceSorted(next.delays, link, delay > 0, func(a, b control.Link) int {
			return cmp.Or(numberOf(a.From)-numberOf(b.From), numberOf(a.To)-numberOf(b.To))
		})
	}
	return plan{cuts: current.Cuts, latency: &next, nodesToSync: slices.Concat(from, to)}, nil
}

// planSlow plans replacing the delay that applies to all links of one node.
func planSlow(current control.State, r control.Request) (plan, error) {
	if r != (control.Request{Node: r.Node, Delay: r.Delay, Jitter: r.Jitter}) {
		return plan{}, rejectf(http.StatusBadRequest, `invalid fields for /chaos/slow; use {"node", "delay", "jitter"}`)
	}
	if _, err := findNode(current, r.Node); err != nil {
		return plan{}, err
	}
	delay, jitter, err := control.ParseDelay(r.Delay, r.Jitter)
	if err != nil {
		return plan{}, rejectf(http.StatusBadRequest, "%v", err)
	}
	node := control.SlowNode{Node: r.Node, RoundTripMS: control.Milliseconds(delay), JitterMS: control.Milliseconds(jitter)}
	next := latencyOf(current)
	next.slow = replaceSorted(next.slow, node, delay > 0, func(a, b control.SlowNode) int {
		return numberOf(a.Node) - numberOf(b.Node)
	})
	return plan{cuts: current.Cuts, latency: &next, nodesToSync: current.NodeNames()}, nil
}

// planPreset plans replacing the latency preset. The delays that were added to the preset remain.
func planPreset(current control.State, r control.Request) (plan, error) {
	if r != (control.Request{Latency: r.Latency}) {
		return plan{}, rejectf(http.StatusBadRequest, `invalid fields for /chaos/latency; use {"latency"}`)
	}
	if r.Latency == "" {
		return plan{}, rejectf(http.StatusBadRequest, "the latency preset is missing; use %s or %s",
			strings.Join(control.Presets(), ", "), control.NoPreset)
	}
	preset, err := control.ParseLatency(r.Latency, len(current.Zones()))
	if err != nil {
		return plan{}, rejectf(http.StatusBadRequest, "%v", err)
	}
	next := latencyOf(current)
	next.preset = preset
	return plan{cuts: current.Cuts, latency: &next, nodesToSync: current.NodeNames()}, nil
}

// replaceSorted returns a sorted copy of list without the element that compares equal to item. If add is true, the copy
// contains item instead.
func replaceSorted[T any](list []T, item T, add bool, compare func(a, b T) int) []T {
	list = slices.DeleteFunc(slices.Clone(list), func(other T) bool { return compare(item, other) == 0 })
	if add {
		list = append(list, item)
		slices.SortFunc(list, compare)
	}
	return list
}

// outgoingDelays returns the delays that a node applies to what it sends, by peer address: half of each round trip.
func outgoingDelays(s control.State, node string) map[string]chaos.Delay {
	peers := map[string]string{}
	for _, n := range s.Nodes {
		peers[n.Name] = n.Peer
	}
	delays := map[string]chaos.Delay{}
	for _, l := range s.Links {
		half := chaos.Delay{Mean: control.Duration(l.RoundTripMS) / 2, Jitter: control.Duration(l.JitterMS) / 2}
		switch node {
		case l.From:
			delays[peers[l.To]] = half
		case l.To:
			delays[peers[l.From]] = half
		}
	}
	return delays
}
