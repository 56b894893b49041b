package cli

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// quorumExamples is the directory of the examples that need a cluster with fault injection.
const quorumExamples = "quorum"

// TestQuorumExamples runs the scripts as their README shows them. Then it interrupts a script in the middle of its
// faults, and checks that the cluster is healed.
func TestQuorumExamples(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "jq", "awk")
	document := "examples/" + quorumExamples + "/README.md"
	session, err := e2e.ParseSession(lab.ReadFile(t, document))
	if err != nil {
		t.Fatalf("%s: %v", document, err)
	}
	session = append(session, e2e.Step{
		Commands:  `bash -euc 'source examples/quorum/common.sh; pause_anti_entropy; cut_links $a $b; kill_node $c; kill -TERM $$' || echo "exit status $?"` + "\n",
		WantTexts: []string{"cartwheel chaos kill", "exit status 143"},
	})
	d := lab.StartChaosDev(t, 4)
	control := "http://" + e2e.Addr(d.Port+e2e.ChaosOffset)
	for _, problem := range lab.RunScript(t, "", session, lab.Root, "CARTWHEEL_CHAOS="+control) {
		t.Errorf("%s, %s", document, problem)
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
