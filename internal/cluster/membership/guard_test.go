package membership

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/ring"
)

func TestCheckDataLoss(t *testing.T) {
	first, n3 := ringOfThree(t), nodeIdentity(3).UUID
	must := func(d ring.Document, err error) ring.Document {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
	advance := func(d ring.Document) ring.Document { next, _ := d.Advance(); return next }
	removed := must(first.GiveUp(n3))
	joining := must(first.Begin(ring.Change{Join: []ring.Member{joiner{Node: nodeIdentity(4)}.asMember(&first)}}))
	left := advance(advance(must(first.Begin(ring.Change{Leave: []string{n3}}))))
	for name, c := range map[string]struct {
		doc, next ring.Document
		refused   bool
	}{
		"a member is force-removed":               {first, removed, true},
		"a change starts by force-removing it":    {first, must(first.Begin(ring.Change{Dead: []string{n3}})), true},
		"it is force-removed during a change":     {joining, must(joining.GiveUp(n3)), true},
		"it is force-removed while it hands over": {left, must(left.GiveUp(n3)), true},
		"it was force-removed before":             {removed, must(removed.Begin(ring.Change{})), false},
		"it has handed everything over":           {left, advance(left), false},
		"a joining member is force-removed":       {joining, must(joining.GiveUp(nodeIdentity(4).UUID)), false},
	} {
		p := pollResult{doc: c.doc, risk: func(_ ring.Document, uuids []string) (string, error) {
			if !slices.Equal(uuids, []string{n3}) {
				t.Errorf("%s: the risk of %v is assessed", name, uuids)
			}
			return "everything", nil
		}}
		if _, err := p.checkDataLoss(c.next); errors.Is(err, ErrDataAtRisk) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A replacement removes a member without an operator's command, so it must pass the data-loss
// check, and the members must agree on the inputs of that check.
func TestReplacementWaitsForDataLossCheck(t *testing.T) {
	doc := ringOfThree(t)
	for want, change := range map[string]func(*pollResult){
		"cartwheel cluster remove n3 --force": func(p *pollResult) {
			p.risk = func(ring.Document, []string) (string, error) { return "everything", nil }
		},
		"data-loss reports": func(p *pollResult) { p.reports[nodeIdentity(2).UUID] = Report{Version: 1, Drained: true, Incidents: 3} },
		"bucket properties": func(p *pollResult) { p.reports[nodeIdentity(2).UUID] = Report{Version: 1, Drained: true, NVals: 3} },
	} {
		ready := Report{Version: 1, Drained: true, Incidents: 1}
		p := pollResult{
			doc: doc, risk: noRisk, joiners: []joiner{{Node: nodeIdentity(4), Replace: "n3", Waited: time.Minute}},
			reports: map[string]Report{nodeIdentity(1).UUID: ready, nodeIdentity(2).UUID: ready}, unreachableFor: map[string]time.Duration{nodeIdentity(3).UUID: time.Minute},
		}
		if next, waitReason := p.nextRing(); next == nil {
			t.Fatalf("a safe replacement waits: %s", waitReason)
		}
		change(&p)
		if next, waitReason := p.nextRing(); next != nil || !strings.Contains(waitReason, want) {
			t.Errorf("the next ring is %v and waits for %q, want %q", next, waitReason, want)
		}
	}
}
