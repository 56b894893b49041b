package health

import (
	"fmt"
	"slices"

	"cartwheel/internal/base/humanize"
)

// checkDataLoss adds one finding for each member with unacknowledged data loss. If there is no
// finding at all, it instead reports an incident after which the members have not been in sync yet.
// It must therefore run after all other checks.
func (e *evaluator) checkDataLoss() {
	if len(e.findings) == 0 && len(e.DataLoss) == 0 && len(e.Unrepaired) > 0 {
		e.add(Finding{State: Repairing, Kind: KindUnverified, Since: e.Unrepaired[0].Time, Do: "no action is needed; this takes a few seconds",
			What: "the members are confirming that all replicas are in sync, because " + e.Unrepaired[0].Description})
	}
	for i, first := range e.DataLoss {
		sameMember := func(o Incident) bool { return o.Member == first.Member }
		if slices.ContainsFunc(e.DataLoss[:i], sameMember) {
			continue
		}
		what := "data loss: " + first.Description
		if more := len(slices.DeleteFunc(slices.Clone(e.DataLoss), func(o Incident) bool { return !sameMember(o) })) - 1; more > 0 {
			what += fmt.Sprintf(" (and %s about this member)", humanize.Plural(more, "more report"))
		}
		e.add(Finding{State: Degraded, Kind: KindDataLoss, Member: first.Member, Since: first.Time, What: what,
			Do: `keep your backups, and run "cartwheel data-loss" for the next steps`})
	}
}
