package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// exampleDirs lists the examples whose README.md has a session. The example "packages" has none,
// because its data comes from the machine that runs it. TestPackagesExample covers that example.
var exampleDirs = []string{"cart", "checkout", "counter", "mirror", "sessions", "transfer"}

// TestExamples runs the commands in the examples' READMEs, one example after another on the same
// cluster. Each example must delete its keys afterwards.
func TestExamples(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "jq", "pgrep", "awk", "go")
	checkExampleDirs(t)
	d := lab.StartDev(t)
	d.AwaitReady(t)
	endpoints := "http://" + strings.Join([]string{d.HTTPAddr(0), d.HTTPAddr(1), d.HTTPAddr(2)}, ",http://")
	for _, name := range exampleDirs {
		t.Run(name, func(t *testing.T) {
			document := "examples/" + name + "/README.md"
			text, err := os.ReadFile(filepath.Join(lab.Root, document))
			if err != nil {
				t.Fatal(err)
			}
			s, err := e2e.ParseSession(string(text))
			if err != nil {
				t.Fatalf("%s: %v", document, err)
			}
			if slices.ContainsFunc(s, func(step e2e.Step) bool { return len(step.WantTexts) == 0 }) {
				t.Errorf("%s has a command without expected output", document)
			}
			for _, problem := range d.RunSession(t, s, lab.Root, endpoints) {
				t.Errorf("%s, %s", document, problem)
			}
		})
	}
	// A delete may reach the last replica late.
	e2e.Eventually(t, e2e.ShortTimeout, "the examples have cleaned up", func() error {
		body, err := lab.Get("http://" + d.HTTPAddr(0) + "/buckets?buckets=true")
		if err == nil && strings.TrimSpace(string(body)) != `{"buckets":[]}` {
			err = fmt.Errorf("buckets remain: %s", body)
		}
		return err
	})
}

// TestPackagesExample loads a small package index and runs the example's tour.
func TestPackagesExample(t *testing.T) {
	e2e.RequireTools(t, "bash", "curl", "jq", "pgrep", "awk", "python3")
	t.Parallel()
	d := lab.StartDev(t)
	d.AwaitReady(t)
	dir := filepath.Join(t.TempDir(), "examples") // Use a copy, because load.sh writes a file into its own directory.
	e2e.CopyPrograms(t, filepath.Join(lab.Root, "examples"), dir)
	e2e.WriteFile(t, filepath.Join(dir, "index"), "Package: bash\nVersion: 5.2\nSection: shells\nDepends: libc6 (>= 2)\nInstalled-Size: 7000\n\n"+
		"Package: g++\nVersion: 1\nDepends: cpp, musl | libc6:any\n\nPackage: g++\nVersion: 2\nDepends: libc6-dev\nInstalled-Size: 2000000\n")
	s := e2e.Session{
		{Commands: "packages/load.sh index\n", WantTexts: []string{"loading 3 records"}},
		{Commands: "packages/search.sh\n", WantTexts: []string{"Shells (1): bash", "libc6 (2): bash g++_1", "or more (1): g++_2"}},
		{Commands: "packages/tour.sh\n", WantTexts: []string{"Note: from Anna", "bash has one value again"}},
		{Commands: "packages/tour.sh g++_2\n", WantTexts: []string{"Package: g++", "g++_2 has one value again"}},
		{Commands: "! packages/tour.sh none\n", WantTexts: []string{"tour.sh: ", "returned 404, expected 200"}},
	}
	for _, problem := range d.RunSession(t, s, dir, "http://"+d.HTTPAddr(1)+",http://"+d.HTTPAddr(0)) {
		t.Error(problem)
	}
}

// checkExampleDirs fails the test if an example has a session that no test runs.
func checkExampleDirs(t *testing.T) {
	t.Helper()
	for _, name := range e2e.ReadDir(t, filepath.Join(lab.Root, "examples")) {
		if name == "http.sh" || name == "README.md" {
			continue // These files hold the functions that the scripts share, and the index.
		}
		text, err := os.ReadFile(filepath.Join(lab.Root, "examples", name, "README.md"))
		if err != nil {
			t.Errorf("examples/%s has no README.md: %v", name, err)
		}
		if has := strings.Contains(string(text), e2e.SessionFence); has != (slices.Contains(exampleDirs, name) || name == quorumExamples) {
			t.Errorf("examples/%s has a session: %t; the test runs %v", name, has, exampleDirs)
		}
	}
}

// The examples must fail with a helpful message if the cluster loses concurrent updates, or if no
// cluster is running.
func TestExamplesReportFailures(t *testing.T) {
	e2e.RequireTools(t, "bash", "curl", "jq", "pgrep", "awk", "go")
	t.Parallel()
	d := lab.StartDev(t, "--default-allow-mult=false")
	d.AwaitReady(t)
	lastWriteWins := "http://" + d.HTTPAddr(0)
	unreachable := "http://" + e2e.Addr(lab.AllocatePorts(t, 0))
	for _, c := range []struct{ command, endpoint, want string }{
		{"examples/cart/siblings.sh", lastWriteWins, "the read returned 200"},
		{"examples/sessions/sessions.sh", lastWriteWins, `expected {"page":7,"theme":"dark","user":"anna"}`},
		{"examples/cart/cart.sh", unreachable, "is a cluster running there"},
		{"examples/sessions/sessions.sh", unreachable, "is a cluster running there"},
		{"go run ./examples/cart", unreachable, "no endpoint answered"},
		{"go run ./examples/counter", unreachable, "no endpoint answered"},
	} {
		s := e2e.Session{{Line: 1, Commands: c.command + "\n"}}
		problems := d.RunSession(t, s, lab.Root, c.endpoint)
		if len(problems) != 1 || !strings.Contains(problems[0], "the command failed") || !strings.Contains(problems[0], c.want) {
			t.Errorf("%s at %s does not print %q: %q", c.command, c.endpoint, c.want, problems)
		}
	}
}
