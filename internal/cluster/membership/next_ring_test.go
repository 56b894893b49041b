package membership

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/ring"
)

func noRisk(ring.Document, []string) (string, error) { return "", nil }

// What follows of itself from what the members say, and what it waits for.
func TestNext(t *testing.T) {
	first := ringOfThree(t)
	open := after(t, first, 2)
	asks := joiner{Node: selfAt(4), Waited: time.Minute}
	replaces := joiner{Node: selfAt(4), Replace: "n3", Waited: time.Minute}
	other := joiner{Node: selfAt(5), Replace: "n3", Waited: time.Minute}
	promiseCount, err := first.GiveUp(selfAt(3).UUID)
	if err != nil {
		t.Fatal(err)
	}
	invited, err := first.Invite(ring.Change{Join: []ring.Member{asks.asMember(&first)}})
	if err != nil {
		t.Fatal(err)
	}
	silent := func(p *pollResult) { delete(p.reports, selfAt(3).UUID); p.unreachableFor[selfAt(3).UUID] = time.Minute }
	for _, c := range []struct {
		name   string
		doc    ring.Document
		change func(*pollResult)
		want   string // stage and members of the next ring, or a part of what it waits for; "": nothing to do
	}{
		{"nothing is wanted", first, nil, ""},
		{"a change is open", open, nil, "switching 3"},
		{"a member is silent", open, silent, "member n3 does not answer"},
		{"one replaces a member for which an open change waits", open, func(p *pollResult) { silent(p); p.joiners = []joiner{replaces} }, "copying 3 without n3"},
		{"one replaces a member for which those who were invited wait", invited, func(p *pollResult) { silent(p); p.joiners = []joiner{other} }, " 4"},
		{"one asks to join", first, func(p *pollResult) { p.joiners = []joiner{asks} }, " 4"},
		{"one was invited", invited, nil, "copying 4"},
		{"one was invited, and is lost", invited, func(p *pollResult) {
			delete(p.reports, selfAt(4).UUID)
			p.unreachableFor[selfAt(4).UUID] = time.Minute
		}, " 4"},
		{"one has just asked", first, func(p *pollResult) { p.joiners = []joiner{{Node: selfAt(4)}} }, "waits a few seconds for more joining nodes"},
		{"one waits for an operator", first, func(p *pollResult) { p.joiners = []joiner{{Node: selfAt(4), Staged: true}} }, ""},
		{"one asks, and a member is silent", first, func(p *pollResult) { silent(p); p.joiners = []joiner{asks} }, "member n3 does not answer"},
		{"one replaces a silent member", first, func(p *pollResult) { silent(p); p.joiners = []joiner{replaces} }, " 3"},
		{"one replaces a member that is there", first, func(p *pollResult) { p.joiners = []joiner{replaces} }, "stop the old member first"},
		{"two replace one that is dead", promiseCount, func(p *pollResult) {
			p.joiners = []joiner{replaces, other}
		}, " 4"},
		{"a member was given up a moment ago", promiseCount, nil, ""},
		{"a member was given up", promiseCount, func(p *pollResult) { p.age = time.Minute }, "copying 3"},
		{"a proposer has died", first, func(p *pollResult) { p.accepted = &open }, "copying 3"},
		{"there are two chains", open, func(p *pollResult) { p.forkErr = ErrFork }, "two different rings"},
		{"this is the smaller side", open, func(p *pollResult) { silent(p); delete(p.reports, selfAt(2).UUID) }, "majority of the 3 voting members, but n2, n3"},
		{"a member of the first version", first, func(p *pollResult) {
			p.reports[selfAt(2).UUID] = Report{Version: 1, Waits: "upgrade it"}
			p.joiners = []joiner{asks}
		}, "member n2: upgrade it"},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := pollResult{doc: c.doc, reports: map[string]Report{}, unreachableFor: map[string]time.Duration{}, risk: noRisk}
			for _, m := range c.doc.Members {
				p.reports[m.UUID] = Report{Version: c.doc.Version, Drained: true, Copied: true, Clean: true}
			}
			if c.change != nil {
				c.change(&p)
			}
			next, got := p.nextRing()
			if next != nil {
				got = fmt.Sprint(next.Stage, " ", len(next.Members))
				for _, m := range next.Members {
					if m.Dead && !memberNamed(&c.doc, m.Name).Dead && next.Stage != ring.StageNone {
						got += " without " + m.Name
					}
				}
			}
			if !strings.Contains(got, c.want) || c.want == "" && got != "" {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}

// Nothing that is copied counts until all members know the same n_vals.
func TestDrained(t *testing.T) {
	doc := ringOfThree(t)
	reports := map[string]Report{}
	for _, m := range doc.Members {
		reports[m.UUID] = Report{Version: 1, Drained: true, NVals: 7}
	}
	if !allDrained(doc, reports) {
		t.Error("all have drained, and know the same")
	}
	reports[selfAt(2).UUID] = Report{Version: 1, Drained: true, NVals: 8}
	if allDrained(doc, reports) {
		t.Error("one may not know of a bucket")
	}
}

// So many strangers are remembered, and each for some seconds.
func TestJoinersAreBounded(t *testing.T) {
	js, now := joiners{}, time.Now()
	for i := range maxJoiners {
		if err := js.recordRequest(joiner{Node: selfAt(i)}, now); err != nil {
			t.Fatal(err)
		}
	}
	if err := js.recordRequest(joiner{Node: selfAt(maxJoiners)}, now); !errors.Is(err, errTooManyJoiners) {
		t.Errorf("one too many: %v", err)
	}
	now = now.Add(joinerTTL + time.Second)
	if err := js.recordRequest(joiner{Node: selfAt(maxJoiners)}, now); err != nil || len(js.listRecent(now)) != 1 {
		t.Errorf("later: %v, %d joiners", err, len(js))
	}
}

func TestReplacementKeepsZoneAndWeight(t *testing.T) {
	doc := &ring.Document{Members: []ring.Member{{UUID: "lost", Name: "c", Zone: "z3", Weight: 4}}}
	for own, want := range map[ring.Place]ring.Place{
		{Weight: 1}:             {Zone: "z3", Weight: 4},
		{Zone: "z1", Weight: 2}: {Zone: "z1", Weight: 2},
	} {
		j := joiner{Replace: "c"}
		j.Node.Zone, j.Node.Weight = own.Zone, own.Weight
		if m := j.asMember(doc); m.Zone != want.Zone || m.Weight != want.Weight {
			t.Errorf("started with %+v it gets zone %q and weight %d, want %+v", own, m.Zone, m.Weight, want)
		}
	}
}

func TestWhoLacksMostIsNamed(t *testing.T) {
	doc := ring.Document{Stage: ring.StageCopying, Members: []ring.Member{{UUID: "1", Name: "old"}, {UUID: "2", Name: "new"}}}
	reports := map[string]Report{"1": {Drained: true, Waits: "it compares"}, "2": {Drained: true, Lacks: 900, Waits: "it copies"}}
	if got := checkReady(doc, reports); got != "member new: it copies" {
		t.Errorf("the change waits for %q", got)
	}
}
