package httpapi

import (
	"context"
	"fmt"
	"slices"

	"cartwheel/ring"
)

// cautions returns the risks of a change that follow from how the members are now. The ring alone does not show them.
func (a *API) cautions(ctx context.Context, present *ring.Ring, c ring.Change, pace Pace) (list []string) {
	a.listen(ctx, present, func(members []*heard) {
		for i, m := range present.Members() {
			switch givenUp := slices.Contains(c.Dead, m.UUID); {
			case m.Dead:
			case givenUp && members[i].answers:
				list = append(list, fmt.Sprintf("%s still answers, and a member that is removed hands nothing over: let it leave instead", m.Name))
			case !givenUp && !members[i].answers:
				list = append(list, fmt.Sprintf("%s does not answer, and a change needs every member: start it, or remove it with this change", m.Name))
			}
		}
	})
	slices.Sort(list) // members come in the order of their uuids
	if pace.Paused {
		list = append(list, `copying is paused: the change waits for "cartwheel cluster resume"`)
	}
	return list
}
