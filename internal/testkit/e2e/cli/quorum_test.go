package cli

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// quorumExamples is the directory of the examples that need a cluster with fault injection.
const quorumExamples = "quorum"

const quorumReadme = "examples/" + quorumExamples + "/README.md"

// quorumSession returns the steps of the README that need a cluster with zones, or else the other steps.
func quorumSession(t *testing.T, zones bool) e2e.Session {
	t.Helper()
	e2e.RequireTools(t, "bash", "curl", "jq", "awk")
	session, err := e2e.ParseSession(lab.ReadFile(t, quorumReadme))
	session = slices.DeleteFunc(session, func(s e2e.Step) bool { return strings.Contains(s.Commands, "zones.sh") != zones })
	if err != nil || len(session) == 0 {
		t.Fatalf("%s has %d steps: %v", quorumReadme, len(session), err)
	}
	return session
}

func TestQuorumExampleWithZones(t *testing.T) {
	t.Parallel()
	session := quorumSession(t, true)
	d := lab.StartChaosDev(t, 6, "--zones", "2", "--latency", "60ms")
	for _, problem := range lab.RunScript(t, "", session, lab.Root, "CARTWHEEL_CHAOS=http://"+e2e.Addr(d.Port+e2e.ChaosOffset)) {
		t.Errorf("%s, %s", quorumReadme, problem)
	}
}

// TestQuorumExamples runs the scripts as their README shows them. Then it interrupts a script in the middle of its
// faults, and checks that the cluster is healed.
func TestQuorumExamples(t *testing.T) {
	t.Parallel()
	session := append(quorumSession(t, false), e2e.Step{
		Commands:  `bash -euc 'source examples/quorum/common.sh; pause_anti_entropy; cut_links $a $b; kill_node $c; kill -TERM $$' || echo "exit status $?"` + "\n",
		WantTexts: []string{"cartwheel chaos kill", "exit status 143"},
	})
	d := lab.StartChaosDev(t, 4)
	control := "http://" + e2e.Addr(d.Port+e2e.ChaosOffset)
	for _, problem := range lab.RunScript(t, "", session, lab.Root, "CARTWHEEL_CHAOS="+control) {
		t.Errorf("%s, %s", quorumReadme, problem)
	}

	var state struct {
		Nodes  []struct{ Name, State string }
		Cuts   []any
		Paused bool
	}
	for _, url := range []string{control + "/chaos", "http://" + d.HTTPAddr(0) + "/cluster/change"} {
		body, err := lab.Get(url)
		if err == nil {
			err = json.Unmarshal(body, &state)
		}
		if err != nil {
			t.Fatalf("%s: %v", url, err)
		}
	}
	if len(state.Nodes) != 4 || len(state.Cuts) > 0 || state.Paused {
		t.Errorf("the cluster is not healed: %+v", state)
	}
	for _, node := range state.Nodes {
		if node.State != "running" {
			t.Errorf("%s is %s", node.Name, node.State)
		}
	}
}

func TestQuorumExamplesExplainWhatIsMissing(t *testing.T) {
	t.Parallel()
	tools := []string{"bash", "curl", "dirname", "mktemp", "rm"}
	e2e.RequireTools(t, append(tools, "jq")...)
	withoutJQ := t.TempDir()
	for _, tool := range tools {
		path, err := exec.LookPath(tool)
		if err == nil {
			err = os.Symlink(path, filepath.Join(withoutJQ, tool))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	unused := "CARTWHEEL_CHAOS=http://" + e2e.Addr(lab.AllocatePorts(t, 0))
	for prefix, want := range map[string]string{"": "cartwheel dev --chaos --nodes 4", "PATH='" + withoutJQ + "' ": "jq is not in the PATH"} {
		session := e2e.Session{{Line: 1, Commands: prefix + "examples/quorum/1-write.sh\n"}}
		problems := lab.RunScript(t, "", session, lab.Root, unused)
		if len(problems) != 1 || !strings.Contains(problems[0], want) {
			t.Errorf("%sexamples/quorum/1-write.sh does not fail with %q: %q", prefix, want, problems)
		}
	}
}
