package bench

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"cartwheel/internal/tools/bench/result"
)

func nodeNames(nodes []result.Node) string {
	var out []string
	for _, n := range nodes {
		out = append(out, n.Name)
	}
	return strings.Join(out, " ")
}

func TestSurveyDescribesTargetsAndOtherMembers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 4)
		c.nodes[1].status["durability"] = "os"
		c.nodes[2].status["version"], c.nodes[2].status["cores"] = "", 0
		// A node of another cluster listens at n4's address.
		c.nodes[3].status["cluster"] = "another"
		s, err := Config{dial: dial, Targets: []string{c.nodes[1].url, c.nodes[0].url, c.nodes[0].url}}.surveyCluster(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if nodeNames(s.cluster.Nodes) != "n2 n1" || nodeNames(s.describeNodes()) != "n2 n1 n3" || s.cluster.Members != 4 || s.cluster.N != 3 || s.cluster.Partitions != 64 {
			t.Errorf("targets %s, monitored %s, %+v", nodeNames(s.cluster.Nodes), nodeNames(s.describeNodes()), s.cluster)
		}
		if s.cluster.Durability != "fsync,os,unknown" {
			t.Errorf("durability %q", s.cluster.Durability)
		}
		if want := (result.Node{Name: "n2", URL: c.nodes[1].url, Version: "v1", Durability: "os", Cores: 2, Zone: "z-n2"}); s.monitored[0].Node != want {
			t.Errorf("%+v, want %+v", s.monitored[0].Node, want)
		}
	})
}

func TestSurveyRejectsUnusableTargets(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.nodes[1].status["cluster"] = "another"
		c.nodes[2].status["ready"], c.nodes[2].status["not_ready"] = false, "it waits for 2 more nodes"
		_, err := Config{dial: dial, Targets: append(c.urls(), "http://127.0.0.1:1")}.surveyCluster(t.Context())
		if err == nil {
			t.Fatal("no error")
		}
		for _, want := range []string{
			"belong to different clusters", "is not ready yet (it waits for 2 more nodes)", "read the cluster status from http://127.0.0.1:1",
		} {
			if !strings.Contains(err.Error(), want) {
				t.Errorf("%v; want %s", err, want)
			}
		}
	})
}

func TestDurabilityModes(t *testing.T) {
	for _, tc := range []struct {
		nodes   string // durability of each node, or "-" if it reports none
		members int
		want    string
	}{
		{"fsync fsync fsync", 3, "fsync"},
		{"os", 1, "os"},
		{"os fsync os", 3, "fsync,os"},
		{"fsync fsync", 3, "fsync,unknown"},
		{"fsync -", 2, "fsync,unknown"},
		{"- -", 2, ""}, // no default is assumed
	} {
		var nodes []result.Node
		for word := range strings.FieldsSeq(tc.nodes) {
			nodes = append(nodes, result.Node{Durability: strings.Trim(word, "-")})
		}
		if got := durabilityModes(nodes, tc.members); got != tc.want {
			t.Errorf("%s of %d: %q, want %q", tc.nodes, tc.members, got, tc.want)
		}
	}
}

func TestMachine(t *testing.T) {
	m := Machine()
	if m.Cores != runtime.NumCPU() || m.Procs < 1 || m.MemoryBytes < 0 {
		t.Errorf("%+v", m)
	}
	path := filepath.Join(t.TempDir(), "info")
	if err := os.WriteFile(path, []byte("processor\t: 0\nmodel name\t: A: fast one\nmodel name : other\n\nMemTotal:  16 kB\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := procField(path, "model name"); got != "A: fast one" {
		t.Errorf("model %q", got)
	}
	if got := procField(path, "none") + procField(path+"x", "model name"); got != "" {
		t.Errorf("missing field or file gives %q", got)
	}
	for text, want := range map[string]int64{"16 kB": 16384, "-1 kB": 0, "x kB": 0, "": 0} {
		if got := parseKilobytes(text); got != want {
			t.Errorf("%q is %d, want %d", text, got, want)
		}
	}
}

func TestParseMetrics(t *testing.T) {
	const page = `# HELP process_cpu_seconds_total x
# TYPE process_cpu_seconds_total counter
process_cpu_seconds_total 12.5
process_cpu_seconds_total_other 99
process_resident_memory_bytes 1.5e+06 1700000000
process_start_time_seconds{label="x"} 7
`
	got, err := parseMetrics(strings.NewReader(page))
	if _, labelled := got[metricStart]; err != nil || labelled || got[metricCPU] != 12.5 || got[metricRSS] != 1.5e6 {
		t.Errorf("%v, %v", got, err)
	}
	for _, value := range []string{"x", "NaN", "+Inf", "-1"} {
		if got, err := parseMetrics(strings.NewReader(metricCPU + " " + value + "\n")); err != nil || len(got) > 0 {
			t.Errorf("%s: %v, %v", value, got, err)
		}
	}
	if got, err := parseMetrics(strings.NewReader("<html>")); err != nil || len(got) != 0 {
		t.Errorf("no metrics: %v, %v", got, err)
	}
}

// If a node's usage cannot be determined, the meter reports 0 instead of a wrong value.
func TestUsageMeterReportsZeroForUnknownUsage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startCluster(t, 5)
		c.nodes[1].metrics = "nothing 1\n"
		c.nodes[2].metrics = metricCPU + " x\n"
		s, err := Config{dial: dial, Targets: c.urls()}.surveyCluster(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		s.monitored[3].URL = "http://127.0.0.1:1"
		m := Config{dial: dial}.newUsageMeter(s.monitored)
		defer m.close()
		before := m.takeSample(t.Context())
		c.nodes[0].cpu.Add(40)
		c.nodes[4].metrics = metricCPU + " 1000\n" + metricStart + " 6\n"        // The node has restarted.
		for start := processCPUTime(); start > 0 && processCPUTime() == start; { // Use some CPU time in this process.
		}
		nodes, own := m.usageBetween(before, m.takeSample(t.Context()))
		want := []result.Usage{{Name: "n1", CPUSeconds: 41, RSSBytes: 1 << 20}, {Name: "n2"}, {Name: "n3"}, {Name: "n4"}, {Name: "n5"}}
		for i, u := range nodes {
			if u != want[i] {
				t.Errorf("%+v, want %+v", u, want[i])
			}
		}
		if own.Name != "generator" || own.CPUSeconds <= 0 || own.CPUSeconds > 60 || runtime.GOOS == "linux" && own.RSSBytes < 1<<20 {
			t.Errorf("%+v", own)
		}
	})
}

func TestCPUSecondsBetween(t *testing.T) {
	at := func(cpu, start float64) map[string]float64 {
		return map[string]float64{metricCPU: cpu, metricStart: start}
	}
	for _, tc := range []struct {
		from, to map[string]float64
		want     float64
	}{
		{at(1, 5), at(3.5, 5), 2.5},
		{at(1, 5), at(3.5, 6), 0},
		{at(3, 5), at(1, 5), 0},
		{nil, at(1, 5), 0},
		{at(1, 5), nil, 0},
		{at(1, 5), map[string]float64{metricCPU: 3}, 0},
		{map[string]float64{metricCPU: 1}, map[string]float64{metricCPU: 3}, 2},
	} {
		if got := cpuSecondsBetween(tc.from, tc.to); got != tc.want {
			t.Errorf("%v to %v: %v, want %v", tc.from, tc.to, got, tc.want)
		}
	}
}
