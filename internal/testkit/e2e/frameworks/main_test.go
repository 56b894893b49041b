// Package frameworks installs the Python and JavaScript packages outside the checkout, and tests them in Express, Django,
// FastAPI, Jest and TypeScript. .ci/frameworks downloads the frameworks.
package frameworks

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

var lab *e2e.Lab

func TestMain(m *testing.M) { e2e.Main(m, &lab) }

// projects has the directory of each language's shared project. The tests of this package do not run in parallel.
var projects = map[string]string{}

// newProject returns a directory that has the frameworks of a language and the programs of testdata, but no client package.
func newProject(t *testing.T, language string) string {
	t.Helper()
	frameworks := lab.InstallFrameworks(t, lab.Root, language)
	parent, err := os.MkdirTemp("", language)
	must(t, err)
	dir := filepath.Join(parent, "project")
	must(t, os.CopyFS(dir, os.DirFS("testdata")))
	run(t, dir, map[string]string{
		"python": `"$1/bin/python" -m venv --system-site-packages --without-pip venv`,
		"js":     `ln -s "$1/node_modules" ..; echo '{}' >package.json`,
	}[language], frameworks)
	return dir
}

// installedProject returns a project in which the first command of the client's README has installed the package.
func installedProject(t *testing.T, language string) string {
	t.Helper()
	if projects[language] == "" {
		dir, source := newProject(t, language), "clients/"+language
		install, _, _ := strings.Cut(codeBlock(t, source+"/README.md", "# Cartwheel for", "sh"), "\n")
		// pip writes into the source directory. Deleting the copy also shows that the project does not depend on it.
		must(t, os.CopyFS(filepath.Join(dir, source), os.DirFS(filepath.Join(lab.Root, source))))
		run(t, dir, strings.ReplaceAll(install, "PATH-OF-THE-CLONE", ".")+"\nrm -r clients")
		if language == "js" {
			run(t, dir, "rm -r node_modules; npm ci")
		}
		projects[language] = dir
	}
	return projects[language]
}

// start starts a script in a project, with pip and npm offline. pip reads the 0 as "do not isolate the build".
func start(t *testing.T, dir, script string, args ...string) *e2e.Process {
	t.Helper()
	const prelude = `export PATH=$PWD/venv/bin:$PWD/../node_modules/.bin:$PATH PYTHONPATH= PIP_NO_INDEX=1 PIP_NO_BUILD_ISOLATION=0
export npm_config_offline=true npm_config_audit=false npm_config_update_notifier=false npm_config_cache=$TMPDIR/npm
pip() { venv/bin/python -m pip "$@"; }
`
	return lab.WithBinary("bash").Start(t, e2e.Command{Dir: dir, Args: append([]string{"-ec", prelude + script, "bash"}, args...)})
}

// run runs a script that must succeed, and returns its output.
func run(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	p := start(t, dir, script, args...)
	if code := p.Wait(t, e2e.LongTimeout); code != 0 {
		t.Fatalf("exit code %d from: %s", code, script)
	}
	return p.Stdout.String()
}

// awaitResponse waits until a server responds to a GET with status 200 and a body that contains the text.
func awaitResponse(t *testing.T, server *e2e.Process, url, text string) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, url+" responds", func() error {
		if !server.Running() {
			t.Fatal("the server has exited")
		}
		body, err := lab.Get(url)
		if err == nil && !strings.Contains(string(body), text) {
			return fmt.Errorf("the body %q lacks %q", body, text)
		}
		return err
	})
}

// codeBlock returns a page's first code block in a language, after the first heading with that prefix.
func codeBlock(t *testing.T, page, heading, language string) string {
	t.Helper()
	_, section, _ := strings.Cut(lab.ReadFile(t, page), heading)
	match := regexp.MustCompile("(?s)\n```" + language + "\n(.*?)```").FindStringSubmatch(section)
	if match == nil {
		t.Fatalf("%s has no code block in %s after %q", page, language, heading)
	}
	return match[1]
}

// manualExample returns the manual's example of a session store, with other endpoints.
func manualExample(t *testing.T, language string, endpoints ...string) string {
	t.Helper()
	const listed = `http://127.0.0.1:8098", "http://127.0.0.1:8108", "http://127.0.0.1:8118`
	example := codeBlock(t, "clients/"+language+"/README.md", "## Web sessions in", language)
	if !strings.Contains(example, listed) {
		t.Fatalf("the example has unexpected endpoints:\n%s", example)
	}
	return strings.Replace(example, listed, strings.Join(endpoints, `", "`), 1)
}

func startNodes(t *testing.T, count int) []*e2e.Node {
	t.Helper()
	return lab.StartCluster(t, count, "--partitions", "16")
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
