package admin

import (
	"context"
	"fmt"
	"slices"

	"cartwheel/ring"
)

// cautions returns the risks of a change that follow from how the members are now. The ring alone does not show them.
func (g *Group) cautions(ctx context.Context, present *ring.Ring, c ring.Change, pace Pace) (list []string) {
	g.listen(ctx, present, func(members []*heard) {
		for i, m := range present.Members() {
			switch givenUp := slices.Contains(c.Dead, m.UUID); {
			case m.Dead:
			case givenUp && members[i].answers:
				list = append(list, fmt.Sprintf("%s is still up, and a force-removed member does not hand off its data; "+
					`use "cartwheel cluster leave" instead`, m.Name))
			case !givenUp && !members[i].answers:
				list = append(list, fmt.Sprintf("%s is down or unresponsive, and a membership change needs every member; "+
					"start it, or force-remove it as part of this change", m.Name))
			}
		}
	})
	slices.Sort(list) // members come in the order of their uuids
	if pace.Paused {
		list = append(list, `rebalancing is paused, so the change will wait until you run "cartwheel cluster resume"`)
	}
	return list
}
