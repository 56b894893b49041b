package devcluster

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/tools/chaos"
	"cartwheel/internal/tools/chaos/control"
)

// formatLinks returns text such as "n1-n2:20 n1-n3:60~5", where 5 is the jitter.
func formatLinks(links []control.Link) string {
	var all []string
	for _, l := range links {
		all = append(all, strings.TrimSuffix(fmt.Sprintf("%s-%s:%v~%v", l.From, l.To, l.RoundTripMS, l.JitterMS), "~0"))
	}
	return strings.Join(all, " ")
}

// checkAppliedDelays checks that every running node delays each link of the state by half its round
// trip.
func (l *testCluster) checkAppliedDelays(t *testing.T, after string) {
	t.Helper()
	current := l.state()
	want := map[string]map[string]chaos.Delay{}
	for _, n := range current.Nodes {
		want[n.Name] = map[string]chaos.Delay{}
	}
	for _, link := range current.Links {
		from, _ := l.memberByName(link.From)
		to, _ := l.memberByName(link.To)
		half := chaos.Delay{Mean: time.Duration(link.RoundTripMS*500) * time.Microsecond, Jitter: time.Duration(link.JitterMS*500) * time.Microsecond}
		want[link.From][to.peer], want[link.To][from.peer] = half, half
	}
	for _, n := range current.Nodes {
		_, process := l.memberByName(n.Name)
		f := process.links.(*fakeLinkController)
		f.mu.Lock()
		if n.State == control.Running && !maps.Equal(f.delays, want[n.Name]) {
			t.Errorf("after %s, %s has the delays %v; want %v", after, n.Name, f.delays, want[n.Name])
		}
		f.mu.Unlock()
	}
}

func TestLatencyOperations(t *testing.T) {
	l := startTestCluster(t, 3)
	l.memberAt = func(int) member {
		return member{name: "n4", http: freeAddress(t), peer: freeAddress(t), dir: t.TempDir()}
	}
	const (
		three = "n1-n2:25 n1-n3:160~10 n2-n3:170~10"
		four  = "n1-n2:25 n1-n3:160~10 n1-n4:1 n2-n3:170~10 n2-n4:20 n3-n4:160~10"
	)
	for _, step := range []struct{ operation, links string }{
		{"delay n3 n1 60ms --jitter 5ms", "n1-n3:60~5"},
		{"delay n1 n2 20ms", "n1-n2:20 n1-n3:60~5"},
		{"delay n2 n1 5ms", "n1-n2:5 n1-n3:60~5"},
		{"slow n3 1s", "n1-n2:5 n1-n3:1060~5 n2-n3:1000"},
		{"slow n3 100ms --jitter 10ms", "n1-n2:5 n1-n3:160~15 n2-n3:100~10"},
		{"slow n2 500us", "n1-n2:5.5 n1-n3:160~15 n2-n3:100.5~10"},
		{"slow n2 0", "n1-n2:5 n1-n3:160~15 n2-n3:100~10"},
		{"delay n1 n3 0", "n1-n2:5 n1-n3:100~10 n2-n3:100~10"},
		{"pause n2", "n1-n2:5 n1-n3:100~10 n2-n3:100~10"},
		{"latency Regions", three},
		{"resume n2", three},
		{"restart n1", three},
		{"add", four},
		{"cut n1 n2", four},
		{"heal --keep-delays", four},
		{"heal", "n1-n2:20 n1-n3:60 n1-n4:1 n2-n3:70 n2-n4:20 n3-n4:60"},
		{"latency none", ""},
	} {
		l.mustRunChaos(t, step.operation)
		s, err := l.State(t.Context())
		if got := formatLinks(s.Links); err != nil || got != step.links {
			t.Fatalf("after %s the links are %q (%v), want %q", step.operation, got, err, step.links)
		}
		if cut := step.operation == "cut n1 n2"; (len(s.Cuts) > 0) != cut {
			t.Errorf("after %s the cuts are %v", step.operation, s.Cuts)
		}
		if step.operation != "add" && !strings.HasSuffix(l.printed(), "chaos: "+step.operation+"\n") {
			t.Errorf("%s was not printed:\n%s", step.operation, l.printed())
		}
		l.checkAppliedDelays(t, step.operation)
	}
}

func TestLatencyOperationsKeepCutsAndTheirInput(t *testing.T) {
	input := func() control.State {
		settings := latency{"lan", []control.Link{{From: "n1", To: "n2", RoundTripMS: 5}}, []control.SlowNode{{Node: "n2", RoundTripMS: 7}}}
		return settings.annotateState(parseState("running running; n1>n2"))
	}
	for _, text := range []string{"delay n1 n2 0", "delay n2 n1 9ms", "slow n2 0", "slow n1 1ms", "latency zones"} {
		current := input()
		operation, r := parseOperation(text)
		p, err := planOperation(current, operation, r)
		if err != nil || !slices.Equal(p.cuts, current.Cuts) || !reflect.DeepEqual(current, input()) {
			t.Errorf("%s: error %v, cuts %v, input %+v", text, err, p.cuts, current)
		}
	}
}

func TestLatencyRefusals(t *testing.T) {
	current := parseState("running running")
	for text, want := range map[string]string{
		"delay n1 n1 5ms":        "400 n1 has no link to itself; specify two different nodes",
		"delay n1 n9 5ms":        `404 unknown node "n9"; the nodes are n1 to n2`,
		"delay n1 n2 1m":         "400 the delay 1m is too large; the limit is 10s",
		"slow n9 5ms":            `404 unknown node "n9"; the nodes are n1 to n2`,
		"slow n1 20":             `400 the delay "20" has no unit; write 20ms for milliseconds`,
		"latency moon":           `400 unknown latency preset "moon"; use lan, zones, regions or none`,
		"latency":                "400 the latency preset is missing; use lan, zones, regions or none",
		"slow n1 5ms --jitter 5": `400 the jitter "5" has no unit; write 5ms for milliseconds`,
	} {
		checkPlan(t, current, text, want)
	}
	for operation, r := range map[string]control.Request{
		"delay": {From: "n1", To: "n2", Delay: "1ms", OneWay: true}, "slow": {Node: "n1", To: "n2", Delay: "1ms"},
		"latency": {Latency: "lan", Node: "n1"}, "cut": {From: "n1", To: "n2", Delay: "1ms"},
	} {
		if _, err := planOperation(current, operation, r); err == nil || !strings.HasPrefix(err.Error(), "invalid fields for /chaos/"+operation) {
			t.Errorf("%s %+v: %v", operation, r, err)
		}
	}
}

// A node's site follows from its name, so it does not change when another node has left the cluster.
func TestSitesFollowNodeNames(t *testing.T) {
	s := latency{preset: "regions"}.annotateState(control.State{Nodes: []control.Node{{Name: "n2"}, {Name: "n10"}}})
	if got := formatLinks(s.Links); got != "n2-n10:20" || s.Nodes[0].Site != 2 || s.Nodes[1].Site != 1 {
		t.Errorf("links %s, nodes %+v", got, s.Nodes)
	}
}

func TestPresetWithoutChaosAllowsNoFaults(t *testing.T) {
	l := startTestCluster(t, 2)
	l.mustRunChaos(t, "kill n2")
	l.faultsEnabled = false
	for _, text := range []string{"kill n1", "cut n1 n2", "delay n1 n2 5ms", "slow n1 5ms"} {
		if refused, ok := errors.AsType[*control.Error](l.runChaos(t, text)); !ok || refused.Status != 403 {
			t.Errorf("%s: %v, want status 403", text, refused)
		}
	}
	l.mustRunChaos(t, "latency regions")
	l.mustRunChaos(t, "start n2")
	l.checkAppliedDelays(t, "start n2")
}

func TestOwnRoundTripTimes(t *testing.T) {
	for _, tc := range []struct {
		latency string
		zones   [4]string
		want    string
	}{
		{"10ms", [4]string{}, "n1-n2:10 n1-n3:10 n1-n4:10 n2-n3:10 n2-n4:10 n3-n4:10"},
		{"10ms", [4]string{"z1", "z2", "z1", "z2"}, "n1-n2:10 n1-n4:10 n2-n3:10 n3-n4:10"},
		{"20ms, 0.06s,70ms", [4]string{}, "n1-n2:20 n1-n3:60 n2-n3:70 n2-n4:20 n3-n4:60"},
	} {
		var state control.State
		for i, zone := range tc.zones {
			state.Nodes = append(state.Nodes, control.Node{Name: fmt.Sprint("n", i+1), Zone: zone})
		}
		p, err := planPreset(state, control.Request{Latency: tc.latency})
		if err != nil {
			t.Fatal(err)
		}

		var links []string
		for _, l := range p.latency.annotateState(state).Links {
			links = append(links, fmt.Sprintf("%s-%s:%v", l.From, l.To, l.RoundTripMS))
		}
		if got := strings.Join(links, " "); got != tc.want {
			t.Errorf("%s with the zones %q gives %s, want %s", tc.latency, tc.zones, got, tc.want)
		}
	}
}
