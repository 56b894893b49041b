package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func configFile(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestConfigCheckRefuses(t *testing.T) {
	path := configFile(t, "nmae: x\nweight: x\n")
	const mistake = `line 1: unknown setting "nmae"; did you mean name?`
	got := cartwheel(t, "", "config", "check", path)
	if got.expect(t, "check", exitFailed, "", "configuration file "+path+", "+mistake+"\n", "line 2: weight"); strings.Count(got.stderr, "\n") != 2 {
		t.Errorf("two mistakes: %s", got.stderr)
	}
	cartwheel(t, "", "serve", "--name", "n1", "--data", filepath.Join(t.TempDir(), "data"), "--config", path).expect(t, "serve", exitUsage, "", "cartwheel: configuration file "+path+", "+mistake)
}

func TestConfigCheckAccepts(t *testing.T) {
	for _, c := range []struct{ yaml, verdict, warning string }{
		{"name: a\ndata: d\n", "", ""},
		{"# nothing yet\n", "; these settings must come from flags or the environment: --name, --data", ""},
		{"---\n", "; these settings must come from flags or the environment: --name, --data", ""},
		{"name: a\ndata: d\nhttp: 0.0.0.0:8098\n", "; these settings must come from flags or the environment: --insecure", ""},
		{"name: a\ndata: d\nconfig: other.yaml\n---\nzone: b\n", "", "second \"---\" has no effect\nconfig has no effect\n"},
	} {
		path := configFile(t, c.yaml)
		words := []string{}
		for line := range strings.Lines(c.warning) {
			words = append(words, line)
		}
		cartwheel(t, "", "config", "check", path).expect(t, c.yaml, exitDone, path+" is valid"+c.verdict+"\n", words...)
	}
	cartwheel(t, "", "config", "check", "missing.yaml").expect(t, "no file", exitUsage, "", "missing.yaml", "no such file")
	cartwheel(t, "", "config", "check", t.TempDir()).expect(t, "a directory", exitUsage, "", "is a directory")
	for _, args := range [][]string{{"config"}, {"config", "chekc"}, {"config", "check"}, {"config", "check", "a", "b"}, {"config", "example", "a"}} {
		if got := cartwheel(t, "", args...); got.code != exitUsage || got.stderr == "" {
			t.Errorf("%q: %+v", args, got)
		}
	}
	if got := cartwheel(t, "", "config", "example"); got.code != exitDone || !strings.Contains(got.stdout, "\nname: n1\n") {
		t.Errorf("example: %+v", got)
	}
}
