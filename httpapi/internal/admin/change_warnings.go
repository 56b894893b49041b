package admin

import (
	"context"
	"fmt"
	"slices"

	"cartwheel/internal/cluster/membership"
	"cartwheel/ring"
)

// cautions returns the risks of a change that follow from how the members are now. The ring alone does not show them.
func (g *Group) cautions(ctx context.Context, present *ring.Ring, c ring.Change, pace membership.Pace) (list []string) {
	nodes := g.cfg.Collector.Nodes(ctx, present).Nodes
	for i, m := range present.Members() {
		switch givenUp := slices.Contains(c.Dead, m.UUID); {
		case m.Dead:
		case givenUp && nodes[i].Responsive:
			list = append(list, fmt.Sprintf("%s is still up, and a force-removed member does not hand off its data; "+
				`use "cartwheel cluster leave" instead`, m.Name))
		case !givenUp && !nodes[i].Responsive:
			list = append(list, fmt.Sprintf("%s is down or unresponsive, and a membership change needs every member; "+
				"start it, or force-remove it as part of this change", m.Name))
		}
	}
	slices.Sort(list) // members come in the order of their uuids
	if pace.Paused {
		list = append(list, `rebalancing is paused, so the change will wait until you run "cartwheel cluster resume"`)
	}
	return list
}
