package operations

import (
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

func requireMountNamespace(t *testing.T) {
	t.Helper()
	e2e.RequireTools(t, "bash", "curl", "unshare", "diff")
	if out, err := exec.CommandContext(t.Context(), "unshare", "--mount", "true").CombinedOutput(); err != nil {
		t.Skipf("this test needs root and a mount namespace: %v: %s", err, out)
	}
}

func TestNodeReportsReplacedMountedFiles(t *testing.T) {
	t.Parallel()
	requireMountNamespace(t)
	s := &deployment{t: t, dir: t.TempDir()}
	s.runStep(e2e.Step{Commands: `cartwheel certs init a=127.0.0.1
		cartwheel token add ci --role write --tokens a/tokens.yaml
		echo 'auth: require' >a/config.yaml
		cp -r a inside`})

	n := lab.NewNode(t, "a", t.TempDir(), "--certs=inside", "--config=inside/config.yaml", "--partitions=16")
	s.env = map[string]string{"CARTWHEEL_ENDPOINT": "https://" + n.HTTP, "CARTWHEEL_CA": "ca/ca.crt", "CARTWHEEL_TOKEN_FILE": "admin.token"}
	const mountEachFile = `for f in $(ls a); do mount --bind -o ro a/$f inside/$f; done; exec "$@"`
	args := append([]string{"--mount", "sh", "-ec", mountEachFile, "sh", lab.Binary}, n.Args...)
	n.Process = lab.WithBinary("unshare").Start(t, e2e.Command{Dir: s.dir, Args: args})
	s.runStep(e2e.Step{Commands: "cartwheel status --check && echo passed", WantLines: []string{"passed"}})

	reload := func(failures string) {
		n.Signal(syscall.SIGHUP)
		s.runStep(e2e.Step{
			Commands:  `curl -sS --cacert ca/ca.crt -u "admin:$(cat admin.token)" $CARTWHEEL_ENDPOINT/metrics | grep -c '^cartwheel_.*_reload_failing 1'`,
			WantLines: []string{failures},
		})
	}

	for _, c := range []struct{ file, change, failures string }{
		{"tokens.yaml", "cartwheel token remove ci --tokens a/tokens.yaml", "1"},
		{"node.crt", "cartwheel certs node a --renew", "2"},
		{"config.yaml", "sed -i 's/require/observe/' a/config.yaml", "3"},
	} {
		s.runStep(e2e.Step{Commands: c.change})
		reload(c.failures)

		problem := c.file + " is mounted as a single file"
		s.runStep(e2e.Step{Commands: "cartwheel doctor | tr -s '\\n ' ' '", WantLines: []string{"..." + problem + "...mount the directory..."}})
		e2e.Eventually(t, e2e.ShortTimeout, "the node logs the problem", func() error { return n.Stderr.CheckContains(problem) })
	}
}

func TestCommandsRefuseMountedFiles(t *testing.T) {
	t.Parallel()
	requireMountNamespace(t)
	n := lab.StartCluster(t, 1)[0]
	s := &deployment{t: t, dir: t.TempDir(), env: map[string]string{"CARTWHEEL_ENDPOINT": "http://" + n.HTTP}}
	s.runStep(e2e.Step{Commands: "cartwheel certs init --dir tree a=127.0.0.1; touch tree/state; cp -r tree before"})

	for command, file := range map[string]string{
		"token add ci --role read --tokens a/tokens.yaml": "a/tokens.yaml",
		"token remove admin --tokens a/tokens.yaml":       "a/tokens.yaml",
		"certs node a --renew --new-key":                  "a/node.crt",
		"certs authority new":                             "ca/ca.key",
		"put b k v --session state":                       "state",
		"watch b --cursor-file state":                     "state",
	} {
		out, err := s.runShell("cd tree; unshare --mount sh -ec 'mount --bind $0 $0; cartwheel " + command + "' " + file)
		if err == nil || !strings.Contains(out, filepath.Base(file)+" is mounted as a single file") {
			t.Errorf("%s: %v: %s", command, err, out)
		}
		s.runStep(e2e.Step{Commands: "diff -r before tree"})
	}
	s.runStep(e2e.Step{Commands: "cartwheel count b", WantLines: []string{"0"}})
}

func TestCommandsCreateTheTargetsOfLinks(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "bash")
	n := lab.StartCluster(t, 1)[0]

	for _, command := range []string{
		"token add ci --role read --tokens",
		"put b k v --session",
		"watch b --enable --since all --follow=false --cursor-file",
	} {
		s := &deployment{t: t, dir: t.TempDir(), env: map[string]string{"CARTWHEEL_ENDPOINT": "http://" + n.HTTP}}
		s.runStep(e2e.Step{Commands: "mkdir d; ln -s d/target link; cartwheel " + command + " link; test -L link; test -s d/target"})
	}
}
