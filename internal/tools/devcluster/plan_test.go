package devcluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/tools/chaos/control"
)

// parseState parses text such as "running paused dead; n1>n2 n2>n1", which gives the states of n1,
// n2, ... and then the cuts.
func parseState(text string) control.State {
	nodes, cuts, _ := strings.Cut(text, ";")
	s := control.State{Cuts: []control.Cut{}}
	for i, word := range strings.Fields(nodes) {
		n := control.Node{Name: fmt.Sprintf("n%d", i+1), State: word, Peer: fmt.Sprintf("peer%d", i+1)}
		if word != control.Dead {
			n.PID = 41 + i
		}
		s.Nodes = append(s.Nodes, n)
	}
	for _, c := range strings.Fields(cuts) {
		from, to, _ := strings.Cut(c, ">")
		s.Cuts = append(s.Cuts, control.Cut{From: from, To: to})
	}
	return s
}

// parseOperation parses the arguments of "cartwheel chaos".
func parseOperation(text string) (operation string, r control.Request) {
	text, r.Jitter, _ = strings.Cut(text, " --jitter ")
	words := append(strings.Fields(text), "", "", "")
	switch operation = words[0]; operation {
	case "cut":
		r.From, r.To, r.OneWay = words[1], words[2], words[3] != ""
	case "delay":
		r.From, r.To, r.Delay = words[1], words[2], words[3]
	case "latency":
		r.Latency = words[1]
	case "heal":
		r.KeepDelays = words[1] != ""
	default:
		r.Node, r.Delay = words[1], words[2]
	}
	return operation, r
}

// String formats the plan as its steps, cuts and nodes to sync: "stop start n2; n1>n2; sync n2".
func (p plan) String() string {
	var parts []string
	if len(p.steps) > 0 {
		parts = append(parts, strings.Trim(fmt.Sprint(p.steps), "[]")+" "+p.node)
	}
	var cuts []string
	for _, c := range p.cuts {
		cuts = append(cuts, c.From+">"+c.To)
	}
	if len(cuts) > 0 {
		parts = append(parts, strings.Join(cuts, " "))
	}
	if len(p.nodesToSync) > 0 {
		parts = append(parts, "sync "+strings.Join(p.nodesToSync, " "))
	}
	return strings.Join(parts, "; ")
}

// This covers every operation on a running, a paused and a dead node, in that order.
func TestPlanNodeOperations(t *testing.T) {
	current := parseState("running paused dead; n3>n1")
	for operation, want := range map[string][3]string{
		"kill":    {"kill n1; n3>n1", "kill n2; n3>n1", "409 n3 is already down"},
		"stop":    {"stop n1; n3>n1", "409 n2 is paused and cannot shut down gracefully; resume it first, or kill it", "409 n3 is already down"},
		"wipe":    {"409 n1 is running; kill or stop it first", "409 n2 is paused; kill or stop it first", "wipe n3; n3>n1"},
		"start":   {"409 n1 is already running as process 41", "409 n2 is paused (process 42); use \"cartwheel chaos resume n2\" to unfreeze it", "start n3; n3>n1; sync n3"},
		"restart": {"stop start n1; n3>n1; sync n1", "409 n2 is paused and cannot shut down gracefully; resume it first, or kill it", "start n3; n3>n1; sync n3"},
		"pause":   {"pause n1; n3>n1", "409 n2 is already paused", "409 n3 is down; use \"cartwheel chaos start n3\" to start it"},
		"resume":  {"409 n1 is running and is not paused", "resume n2; n3>n1; sync n2", "409 n3 is down; use \"cartwheel chaos start n3\" to start it"},
	} {
		for i, n := range current.Nodes {
			checkPlan(t, current, operation+" "+n.Name, want[i])
		}
		checkPlan(t, current, operation+" n9", `404 unknown node "n9"; the nodes are n1 to n3`)
		checkPlan(t, current, operation, "400 the node name is missing")
	}
}

func checkPlan(t *testing.T, current control.State, text, want string) {
	t.Helper()
	operation, r := parseOperation(text)
	p, err := planOperation(current, operation, r)
	got := p.String()
	if refused, ok := errors.AsType[*requestError](err); ok {
		got = fmt.Sprintf("%d %s", refused.status, refused.text)
	} else if formatOperation(operation, r) != text {
		t.Errorf("%q is formatted as %q", text, formatOperation(operation, r))
	}
	if got != want {
		t.Errorf("%s: %s\nwant %s", text, got, want)
	}
}

func TestPlanLinkOperations(t *testing.T) {
	for _, tc := range []struct{ now, operation, want string }{
		{"running running running", "cut n1 n3", "n1>n3 n3>n1; sync n1 n3"},
		{"running running running", "cut n3 n1 --one-way", "n3>n1; sync n3"},
		{"running running running; n1>n3", "cut n3 n1", "n1>n3 n3>n1; sync n3 n1"},
		{"running running running; n1>n3 n3>n1", "cut n1 n3 --one-way", "n1>n3 n3>n1; sync n1"},
		{"running paused dead; n3>n1", "cut n2 n1", "n1>n2 n2>n1 n3>n1; sync n2 n1"},
		{"running running running; n1>n3", "heal", "sync n1 n2 n3"},
		{"dead dead", "heal", "sync n1 n2"},
		{"running running", "cut n2 n2", "400 n2 has no link to itself; specify two different nodes"},
		{"running running", "cut n2 n9", `404 unknown node "n9"; the nodes are n1 to n2`},
		{"running running", "cut n8 n2", `404 unknown node "n8"; the nodes are n1 to n2`},
		{"running running", "smash n1", `404 unknown operation "smash"`},
	} {
		checkPlan(t, parseState(tc.now), tc.operation, tc.want)
	}
	current := parseState(strings.Repeat("running ", 10))
	checkPlan(t, current, "cut n10 n2", "n2>n10 n10>n2; sync n10 n2") // sorted by number, not alphabetically
}

func TestPlanRejectsUnrelatedFields(t *testing.T) {
	current := parseState("running running")
	for operation, r := range map[string]control.Request{
		"kill": {Node: "n1", OneWay: true}, "start": {Node: "n1", From: "n1"}, "cut": {Node: "n1", From: "n1", To: "n2"}, "heal": {From: "n1", To: "n2"},
	} {
		_, err := planOperation(current, operation, r)
		if refused, ok := errors.AsType[*requestError](err); !ok || refused.status != 400 || !strings.HasPrefix(refused.text, "invalid fields for /chaos/"+operation+"; ") {
			t.Errorf("%s %+v: %v", operation, r, err)
		}
	}
}

func TestPlanDoesNotModifyState(t *testing.T) {
	current := parseState("running running running; n2>n3 n3>n2")
	current.Cuts = append(current.Cuts, control.Cut{})[:2] // spare capacity, which an append would overwrite
	for _, text := range []string{"cut n1 n2", "heal", "restart n1"} {
		operation, r := parseOperation(text)
		if _, err := planOperation(current, operation, r); err != nil {
			t.Fatal(err)
		}
		if want := parseState("running running running; n2>n3 n3>n2"); !slices.Equal(current.Cuts, want.Cuts) || current.Cuts[:3][2] != (control.Cut{}) || !slices.Equal(current.Nodes, want.Nodes) {
			t.Errorf("%s modified its input: %+v", text, current)
		}
	}
}

func TestBlockedPeers(t *testing.T) {
	current := parseState("running running running; n1>n3 n2>n1 n2>n3")
	for from, want := range map[string][]string{"n1": {"peer3"}, "n2": {"peer1", "peer3"}, "n3": {}} {
		if got := blockedPeers(current, from); !slices.Equal(got, want) || got == nil {
			t.Errorf("%s: %q, want %q", from, got, want)
		}
	}
}
