package nodecmd_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestConfigCheckRejectsInvalidFile(t *testing.T) {
	path := configFile(t, "nmae: x\nweight: x\n")
	const mistake = `line 1: unknown setting "nmae"; did you mean name?`
	got := clitest.Run(t, "", "config", "check", path)
	if got.Expect(t, "check", exit.Failed, "", "configuration file "+path+", "+mistake+"\n", "line 2: weight"); strings.Count(got.Stderr, "\n") != 2 {
		t.Errorf("two mistakes: %s", got.Stderr)
	}
	clitest.Run(t, "", "serve", "--name", "n1", "--data", filepath.Join(t.TempDir(), "data"), "--config", path).Expect(t, "serve", exit.Usage, "", "cartwheel: configuration file "+path+", "+mistake)
}

func TestConfigCheckAccepts(t *testing.T) {
	for _, c := range []struct{ yaml, verdict, warning string }{
		{"name: a\ndata: d\n", "", ""},
		{"# nothing yet\n", "; a node also needs these settings, which the file does not set: --name, --data", ""},
		{"---\n", "; a node also needs these settings, which the file does not set: --name, --data", ""},
		{"name: a\ndata: d\nhttp: 0.0.0.0:8098\n", "; a node also needs these settings, which the file does not set: --insecure", ""},
		{"name: a\ndata: d\n---\nzone: b\n", "", "second \"---\" has no effect\n"},
	} {
		path := configFile(t, c.yaml)
		words := []string{}
		for line := range strings.Lines(c.warning) {
			words = append(words, line)
		}
		clitest.Run(t, "", "config", "check", path).Expect(t, c.yaml, exit.OK, path+" is valid"+c.verdict+"\n", words...)
	}
	clitest.Run(t, "", "config", "check", "missing.yaml").Expect(t, "no file", exit.Usage, "", "missing.yaml", "no such file")
	clitest.Run(t, "", "config", "check", t.TempDir()).Expect(t, "a directory", exit.Usage, "", "is a directory")
	for _, args := range [][]string{{"config"}, {"config", "chekc"}, {"config", "check"}, {"config", "check", "a", "b"}, {"config", "example", "a"}} {
		if got := clitest.Run(t, "", args...); got.Code != exit.Usage || got.Stderr == "" {
			t.Errorf("%q: %+v", args, got)
		}
	}
	if got := clitest.Run(t, "", "config", "example"); got.Code != exit.OK || !strings.Contains(got.Stdout, "\nname: n1\n") {
		t.Errorf("example: %+v", got)
	}
}

func TestConfigCheckLoadsCertificatesAndTokens(t *testing.T) {
	t.Chdir(t.TempDir())
	clitest.Run(t, "", "certs", "init", "a=127.0.0.1")
	check := func(settings string, code int, words ...string) {
		t.Helper()
		got := clitest.Run(t, "", "config", "check", configFile(t, "data: d\ncerts: a\n"+settings))
		got.Stdout = ""
		got.Expect(t, settings, code, "", words...)
	}

	check("name: a", exit.OK)
	check("", exit.OK)
	check("name: b", exit.Failed, "issued for node a")

	if err := os.WriteFile("a/tokens.yaml", []byte("- name: shop\n  role: wirte\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	check("name: a", exit.Failed, "a/tokens.yaml: line 2")
	check("name: a\nauth: off", exit.OK)

	if err := os.Remove("a/node.key"); err != nil {
		t.Fatal(err)
	}
	check("auth: off", exit.Failed, "node.key")
}
