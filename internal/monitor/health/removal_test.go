package health

import "testing"

// The members of the other part respond to hellos but to nothing else, which looks like a faulty link.
func TestRemovedNodeDoesNotBlameTheNetwork(t *testing.T) {
	got := Evaluate(Cluster{Node: "n1", NotReady: "removed", RemovedBy: []string{"n3"}, Members: []Member{
		{Name: "n1", Alive: true, Report: &Report{FreeBytes: -1, Unresponsive: []string{"n3"}, Unverified: map[string]int{"n3": 1}}},
		{Name: "n2", Alive: true, Report: &Report{FreeBytes: -1, Responsive: []string{"n3"}}},
		{Name: "n3", Alive: true, Unresponsive: true},
	}}).Findings
	if len(got) != 1 || got[0].What != "n1 is not ready: it was force-removed by a separate cluster that includes n3" {
		t.Errorf("the findings are: %v", got)
	}
}
