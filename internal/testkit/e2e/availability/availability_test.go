package availability

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/tools/chaos/control"
)

const (
	availabilityPage    = "docs/concepts/guarantees.md"
	availabilitySection = "What works during failures"
)

var threeNodes, twoNodes = []string{"n1", "n2", "n3"}, []string{"n4", "n5"}

// outage is a column of the table.
type outage struct {
	column    string
	restart   []string       // the nodes that first rejoin the cluster
	steps     []control.Step // the faults that are added to those of the previous outage
	reachable []string       // the nodes that reach each other; the first receives the requests
}

var outages = []outage{
	{column: "One node down", steps: control.NodeSteps("kill", "n5"), reachable: []string{"n1", "n2", "n3", "n4"}},
	{column: "Two nodes down", steps: control.NodeSteps("kill", "n4"), reachable: threeNodes},
	{column: "Side with three nodes", restart: twoNodes, steps: control.PartitionSteps(threeNodes, twoNodes), reachable: threeNodes},
	{column: "Side with two nodes", reachable: twoNodes},
}

// requiredOwners gives, for each word of the table, how many of a key's three owners must be reachable.
var requiredOwners = map[string]int{"yes": 0, "1 owner": 1, "2 owners": 2, "no": 4}

// TestAvailabilityTable checks every cell of the manual's table against a cluster of five nodes.
func TestAvailabilityTable(t *testing.T) {
	t.Parallel()
	table, err := parseAvailability(lab.ReadSection(t, availabilityPage, availabilitySection))
	if err != nil {
		t.Fatalf("%s: %v", availabilityPage, err)
	}
	d := lab.StartChaosDev(t, 5)
	chaos, err := control.New("http://" + e2e.Addr(d.Port+e2e.ChaosOffset))
	if err != nil {
		t.Fatal(err)
	}
	defer chaos.Close()
	fixture := newProbeFixture(t, d)

	checks := make([][]cellCheck, len(outages))
	for i, o := range outages {
		for row, words := range table {
			for _, p := range availabilityProbes[row] {
				checks[i] = append(checks[i], cellCheck{row, words[i], p, fixture.prepareTargets(t, p, o.reachable)})
			}
		}
	}
	fixture.awaitRepaired(t)
	for i, o := range outages {
		if _, err := chaos.Apply(t.Context(), control.NodeSteps("start", o.restart...)); err != nil {
			t.Fatal(err)
		}
		for _, name := range o.restart {
			fixture.awaitInSync(t, name)
		}
		if _, err := chaos.Apply(t.Context(), o.steps); err != nil {
			t.Fatal(err)
		}
		for _, name := range o.reachable {
			fixture.node(t, name).AwaitAlive(t, len(o.reachable))
		}
		// The checks run concurrently, so that several wrong cells cost only one timeout.
		var running sync.WaitGroup
		for _, check := range checks[i] {
			running.Go(func() { t.Run(o.column+"/"+check.row, check.run) })
		}
		running.Wait()
	}
}

// cellCheck compares the word in a cell with the results of one probe.
type cellCheck struct {
	row, word string
	probe     probe
	targets   []probeTarget
}

// run repeats a request that should work, because a busy machine can cause a 503. A request that should be refused must
// never succeed.
func (c cellCheck) run(t *testing.T) {
	refused := 0
	for _, target := range c.targets {
		claim := fmt.Sprintf("the table says %q, and %s has %d reachable owners", c.word, target.bucketPath+"/"+target.key, target.owners)
		if target.owners >= requiredOwners[c.word] {
			e2e.Eventually(t, e2e.ShortTimeout, claim, func() error {
				err := c.probe.send(target)
				if err != nil && !errors.Is(err, errUnavailable) {
					t.Fatalf("%s: %v", claim, err)
				}
				return err
			})
			continue
		}
		refused++
		if err := c.probe.send(target); err == nil {
			t.Errorf("%s, but the request succeeded", claim)
		} else if !errors.Is(err, errUnavailable) {
			t.Errorf("%s, but the failure is not a 503: %v", claim, err)
		}
	}
	if (c.word == "yes") != (refused == 0) || (c.word == "no") != (refused == len(c.targets)) {
		t.Errorf("the table says %q, but the result is the same for all keys", c.word)
	}
}

// parseAvailability returns the words of each row, in the order of outages. The table must have exactly the known columns
// and rows, and only known words.
func parseAvailability(page string) (map[string][]string, error) {
	var lines [][]string
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "|") {
			lines = append(lines, strings.Split(strings.Trim(line, "| \n"), " | "))
		}
	}
	header := []string{"Request"}
	for _, o := range outages {
		header = append(header, o.column)
	}
	if len(lines) < 2 || !slices.Equal(lines[0], header) {
		return nil, fmt.Errorf("no table has the columns %q", header)
	}
	table := map[string][]string{}
	for _, cells := range lines[2:] {
		row, words := cells[0], cells[1:]
		switch {
		case availabilityProbes[row] == nil:
			return nil, fmt.Errorf("the row %q has no probe", row)
		case table[row] != nil:
			return nil, fmt.Errorf("the row %q is repeated", row)
		case len(words) != len(outages):
			return nil, fmt.Errorf("the row %q has %d results, want %d", row, len(words), len(outages))
		}
		for _, word := range words {
			if _, ok := requiredOwners[word]; !ok {
				return nil, fmt.Errorf("the row %q has the unknown word %q", row, word)
			}
		}
		table[row] = words
	}
	for _, row := range slices.Sorted(maps.Keys(availabilityProbes)) {
		if table[row] == nil {
			return nil, fmt.Errorf("the row %q is missing", row)
		}
	}
	return table, nil
}

func TestAvailabilityTableRejectsUncheckedClaims(t *testing.T) {
	t.Parallel()
	page := lab.ReadSection(t, availabilityPage, availabilitySection)
	for _, edit := range []struct{ old, new, want string }{
		{"| Two nodes down", "| Four nodes down", "columns"},
		{"| List keys", "| Sort keys", "has no probe"},
		{"| List keys", "| Write a value", "is repeated"},
		{"| List keys", "List keys", "is missing"},
		{"| yes |", "|", "has 3 results"},
		{"| yes |", "| mostly |", "unknown word"},
	} {
		_, err := parseAvailability(strings.Replace(page, edit.old, edit.new, 1))
		if err == nil || !strings.Contains(err.Error(), edit.want) {
			t.Errorf("with %q for %q, the error is %v, want %q", edit.new, edit.old, err, edit.want)
		}
	}
}
