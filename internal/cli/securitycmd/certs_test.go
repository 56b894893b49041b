package securitycmd_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/clitest"
)

func TestCertsErrors(t *testing.T) {
	dir := t.TempDir()
	run := func(line string) clitest.Result {
		return clitest.Run(t, "", append(strings.Fields("certs "+line), "--dir", dir)...)
	}
	for line, words := range map[string]string{
		"init a": "NAME=ADDR", "init a=x --cluster=": "--cluster is empty", "init a=x --days 0": "--days 0", "node d": "specify an address",
	} {
		run(line).Expect(t, line, 2, "", words)
	}
	run("client x").Expect(t, "no authority", 1, "", "certs init")
	run("show").Expect(t, "nothing to show", 1, "", "contains no node.crt")
	run("init a=x b=y")
	if err := os.Rename(filepath.Join(dir, "b", "node.key"), filepath.Join(dir, "a", "node.key")); err != nil {
		t.Fatal(err)
	}
	if r := run("show"); r.Code != 1 || !strings.Contains(r.Stdout, "does not match") || !strings.Contains(r.Stdout, "no such file") {
		t.Errorf("show: %+v", r)
	}
}

func TestRenewalPrintsTheAddresses(t *testing.T) {
	dir := t.TempDir()
	clitest.Run(t, "", "certs", "init", "a=10.0.0.1", "--dir", dir)
	r := clitest.Run(t, "", "certs", "node", "a", "a.example", "--renew", "--dir", dir)
	if !strings.Contains(r.Stdout, "these addresses: a.example, localhost, 127.0.0.1, ::1\n") {
		t.Errorf("%+v", r)
	}
}

func TestMissingCertificateDirectoryIsReported(t *testing.T) {
	dir := t.TempDir()
	file, missing := filepath.Join(dir, "cartwheel.yaml"), filepath.Join(dir, "certs")
	if err := os.WriteFile(file, []byte("name: a\ndata: a\nhttp: 10.0.0.1:8098\ncerts: "+missing), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"config", "check", file}, {"serve", "--config", file}} {
		r := clitest.Run(t, "", args...)
		if printed := r.Stdout + r.Stderr; !strings.Contains(printed, missing) || strings.Contains(printed, "--insecure") {
			t.Errorf("%v: %+v", args, r)
		}
	}
}
