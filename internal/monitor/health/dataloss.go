package health

import (
	"fmt"
	"slices"
)

// checkDataLoss adds one finding for each member with unacknowledged data loss. It must run after
// all other checks, because it mentions an unrepaired incident only if no other finding explains
// the wait.
func (j *evaluator) checkDataLoss() {
	if len(j.findings) == 0 && len(j.DataLoss) == 0 && len(j.Unrepaired) > 0 {
		j.add(Finding{State: Mending, Kind: KindUnverified, Since: j.Unrepaired[0].Time, Do: "no action is needed; this takes a few seconds",
			What: "the members are confirming that all replicas are in sync, because " + j.Unrepaired[0].Description})
	}
	for i, first := range j.DataLoss {
		sameMember := func(o Incident) bool { return o.Member == first.Member }
		if slices.ContainsFunc(j.DataLoss[:i], sameMember) {
			continue
		}
		what := "data loss: " + first.Description
		if more := len(slices.DeleteFunc(slices.Clone(j.DataLoss), func(o Incident) bool { return !sameMember(o) })) - 1; more > 0 {
			what += fmt.Sprintf(" (and %s about this member)", pluralize(more, "more report"))
		}
		j.add(Finding{State: Trouble, Kind: DataLoss, Member: first.Member, Since: first.Time, What: what,
			Do: `keep your backups, and run "cartwheel data-loss" for the next steps`})
	}
}
