package devcluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/tools/chaos/control"
)

// twoZones returns a cluster with n1 and n3 in the zone z1, and n2 and n4 in z2.
func twoZones() control.State {
	s := parseState("running running running running")
	for i := range s.Nodes {
		s.Nodes[i].Zone = Config{Zones: 2}.memberAt(i).zone
	}
	return s
}

func TestCutBetweenZones(t *testing.T) {
	for text, want := range map[string]string{
		"cut z1 z2":           "n1>n2 n1>n4 n2>n1 n2>n3 n3>n2 n3>n4 n4>n1 n4>n3; sync n1 n3 n2 n4",
		"cut z2 n1 --one-way": "n2>n1 n4>n1; sync n2 n4",
		"cut z1 z1":           "400 z1 and z1 overlap; specify a zone and a node or zone outside it",
		"cut n3 z1":           "400 n3 and z1 overlap; specify a zone and a node or zone outside it",
		"cut z1 z3":           `404 unknown node "z3"; the nodes are n1 to n4, and the zones are z1, z2`,
		"cut z1":              "400 the node name is missing",
	} {
		checkPlan(t, twoZones(), text, want)
	}
}

func TestLatencyBetweenZones(t *testing.T) {
	p, err := planOperation(twoZones(), "delay", control.Request{From: "z2", To: "z1", Delay: "5ms"})
	if err != nil || p.String() != "sync n2 n4 n1 n3" {
		t.Fatalf("the plan of a delay is %v, %v", p, err)
	}
	for want, settings := range map[string]latency{
		"n1-n2:5 n1-n4:5 n2-n3:5 n3-n4:5":                     *p.latency,
		"n1-n2:60 n1-n4:60 n2-n3:60 n3-n4:60":                 {preset: "60ms"},
		"n1-n2:20 n1-n3:1 n1-n4:20 n2-n3:20 n2-n4:1 n3-n4:20": {preset: "regions"},
	} {
		if got := formatLinks(settings.annotateState(twoZones()).Links); got != want {
			t.Errorf("%+v gives the links %s, want %s", settings, got, want)
		}
	}
}

func TestAddedNodeGetsTheNextZone(t *testing.T) {
	cfg := Config{Nodes: 3, Zones: 2}
	m := cfg.memberAt(3)
	m.joinAddrs = []string{"peer1"}
	if got := strings.Join(cfg.commandLine(m), " "); !strings.Contains(got, " --zone z2 ") {
		t.Error(got)
	}
}

func TestZonesMustMatchStoredCluster(t *testing.T) {
	data := t.TempDir()
	if err := os.Mkdir(filepath.Join(data, "n1"), 0o700); err != nil {
		t.Fatal(err)
	}
	const ring = `{"version":1,"members":[{"name":"n1","zone":"z1"},{"name":"n2","zone":"z2"},{"name":"n3","zone":"z1"}]}`
	if err := os.WriteFile(filepath.Join(data, "n1", "ring.json"), []byte(ring), 0o600); err != nil {
		t.Fatal(err)
	}
	for zones, valid := range map[int]bool{0: true, 2: true, 3: false} {
		if err := (Config{Data: data, Zones: zones}).checkStoredZones(); (err == nil) != valid {
			t.Errorf("%d zones: %v", zones, err)
		}
	}
}
