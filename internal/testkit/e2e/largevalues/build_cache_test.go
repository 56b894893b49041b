package largevalues

import (
	"crypto/rand"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

const (
	buildCachePage = "examples/build-cache/README.md"
	secureHeading  = "\n## Use a secure cluster\n"
)

func TestBuildCacheRecipeWithOneNodeDown(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "awk", "gcc", "ccache")
	nodes := lab.StartCluster(t, 3)
	nodes[2].Stop(t, syscall.SIGKILL)

	recipe, _, _ := strings.Cut(lab.ReadFile(t, buildCachePage), secureHeading)
	addresses := strings.NewReplacer("127.0.0.1:8098", nodes[0].HTTP, "127.0.0.1:8108", nodes[1].HTTP)
	runTranscript(t, addresses.Replace(recipe), newSourceDir(t))
}

// The section's first block of commands runs on the operator's machine, and the rest on a build machine.
func TestBuildCacheRecipeOnSecureCluster(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash", "curl", "awk", "gcc", "ccache", "haproxy")
	dir := newSourceDir(t)
	runTranscript(t, "```console\n$ cartwheel certs init a=10.0.0.1; cp ca/ca.crt .\n```\n", dir)
	n := lab.NewNode(t, "a", t.TempDir(), "--certs", filepath.Join(dir, "a"), "--partitions=16")
	n.Start(t)
	e2e.Eventually(t, e2e.ShortTimeout, "the node serves", func() error { return n.Stderr.CheckContains("the node serves clients") })

	proxy := e2e.Addr(lab.AllocatePorts(t, 0))
	addresses := strings.NewReplacer("127.0.0.1:8080", proxy, "/etc/haproxy", dir,
		"10.0.0.1:8098", n.HTTP, "10.0.0.2:8098", n.HTTP, "10.0.0.3:8098", n.HTTP)
	_, recipe, _ := strings.Cut(addresses.Replace(lab.ReadFile(t, buildCachePage)), secureHeading)
	preparation, rest, _ := strings.Cut(recipe, "```haproxy\n")
	config, build, _ := strings.Cut(rest, "```\n")

	runTranscript(t, preparation, dir, "CARTWHEEL_ENDPOINT=https://"+n.HTTP, "CARTWHEEL_CA=ca.crt", "CARTWHEEL_TOKEN_FILE=admin.token")
	n.Signal(syscall.SIGHUP)
	e2e.Eventually(t, e2e.ShortTimeout, "the node has the new token", func() error { return n.Stderr.CheckContains("tokens=2") })

	startHAProxy(t, config, proxy)
	runTranscript(t, build, dir)

	// A second proxy, whose health checks all fail, must still forward requests.
	second := e2e.Addr(lab.AllocatePorts(t, 0))
	failingChecks := strings.NewReplacer(proxy, second,
		"GET /readyz", "GET /missing\n monitor-uri /banned\n monitor fail if { nbsrv(ccache) gt 0 }")
	startHAProxy(t, failingChecks.Replace(config), second)
	e2e.Eventually(t, e2e.ShortTimeout, "all health checks have failed", func() error {
		_, err := lab.Get("http://" + second + "/banned")
		return err
	})
	if _, err := lab.Get("http://" + second + "/readyz"); err != nil {
		t.Errorf("HAProxy has banned all nodes: %v", err)
	}
}

// newSourceDir returns a directory with big.c. Its object file has 4 MB, which ccache cannot
// compress to less than the 2 MB of random bytes.
func newSourceDir(t *testing.T) string {
	dir := t.TempDir()
	random := make([]byte, 2_000_000)
	rand.Read(random)
	e2e.WriteFile(t, filepath.Join(dir, "big.c"), fmt.Sprintf("const char text[] = \"%x\";\n", random))
	return dir
}

// startHAProxy runs a copy of the program from the lab's directory, so that the sweeper can find the process.
func startHAProxy(t *testing.T, config, addr string) {
	installed, err := exec.LookPath("haproxy")
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(filepath.Dir(lab.Binary), "haproxy-"+rand.Text())
	e2e.CopyPrograms(t, installed, program)

	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	e2e.WriteFile(t, file, config)
	lab.WithBinary(program).Start(t, e2e.Command{Args: []string{"-db", "-f", file}})
	e2e.Eventually(t, e2e.ShortTimeout, "HAProxy forwards requests", func() error {
		_, err := lab.Get("http://" + addr + "/readyz")
		return err
	})
}
