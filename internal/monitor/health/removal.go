package health

import "strings"

// DescribeRemoval returns the reason why a node is not ready after the named members have force-removed it.
func DescribeRemoval(by []string) string {
	return "it was force-removed by a separate cluster that includes " + strings.Join(by, ", ")
}

// reportRemoval adds the finding that a split has removed the evaluating node.
func (e *evaluator) reportRemoval() {
	e.add(Finding{State: Degraded, Kind: KindNotReady, Lasting: true, Member: e.Node, What: e.Node + " is not ready: " + DescribeRemoval(e.RemovedBy),
		Do: `rescue its writes with "cartwheel backup --partial", and stop it; if the removal was a mistake, back up and stop the other cluster, ` +
			`and run "cartwheel cluster remove ` + strings.Join(e.RemovedBy, " ") + ` --force" here (see docs/operate/data-centres.md)`})
}
