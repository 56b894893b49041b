package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/client"
)

func TestCertsRefusals(t *testing.T) {
	dir := t.TempDir()
	run := func(line string) result {
		return cartwheel(t, "", append(strings.Fields("certs "+line), "--dir", dir)...)
	}
	for line, words := range map[string]string{
		"init a": "NAME=ADDR", "init a=x --cluster=": "--cluster is empty", "init a=x --days 0": "--days 0", "node d": "specify an address",
	} {
		run(line).expect(t, line, 2, "", words)
	}
	run("client x").expect(t, "no authority", 1, "", "certs init")
	run("show").expect(t, "nothing to show", 1, "", "contains no node.crt")
	run("init a=x b=y")
	if err := os.Rename(filepath.Join(dir, "b", "node.key"), filepath.Join(dir, "a", "node.key")); err != nil {
		t.Fatal(err)
	}
	if r := run("show"); r.code != 1 || !strings.Contains(r.stdout, "does not match") || !strings.Contains(r.stdout, "no such file") {
		t.Errorf("show: %+v", r)
	}
}

func TestRenewalTellsTheAddresses(t *testing.T) {
	dir := t.TempDir()
	cartwheel(t, "", "certs", "init", "a=10.0.0.1", "--dir", dir)
	r := cartwheel(t, "", "certs", "node", "a", "a.example", "--renew", "--dir", dir)
	if !strings.Contains(r.stdout, "these addresses: a.example, localhost, 127.0.0.1, ::1\n") {
		t.Errorf("%+v", r)
	}
}

func TestMissingCertificatesAreNamed(t *testing.T) {
	dir := t.TempDir()
	file, missing := filepath.Join(dir, "cartwheel.yaml"), filepath.Join(dir, "certs")
	if err := os.WriteFile(file, []byte("name: a\ndata: a\nhttp: 10.0.0.1:8098\ncerts: "+missing), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"config", "check", file}, {"serve", "--config", file}} {
		r := cartwheel(t, "", args...)
		if said := r.stdout + r.stderr; !strings.Contains(said, missing) || strings.Contains(said, "--insecure") {
			t.Errorf("%v: %+v", args, r)
		}
	}
}

func TestStatusShowsTLS(t *testing.T) {
	day := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	got := renderTLS([]client.Member{
		{Name: "a", TLS: &client.MemberTLS{Mode: "require", Expires: day.AddDate(1, 0, 0), Issuer: "old", Trusts: []string{"old", "new"}}},
		{Name: "b", TLS: &client.MemberTLS{Mode: "prefer", Expires: day, Issuer: "old", Trusts: []string{"old"},
			PlainClients: map[string]time.Time{"10.0.0.9": time.Now()}}},
		{Name: "c"},
	}, makePalette(false))
	for _, want := range []string{"prefer on 1, require on 1 of 3 members", "the certificate of b expires first, on 2030-01-02", "without TLS: 10.0.0.9 (",
		`"new" is trusted by 1 of 3 members, and signed the certificates of 0`} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is not in %s", want, got)
		}
	}
}

func TestFirstExpiryIncludesHTTPCertificates(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	members := []client.Member{{Name: "a", TLS: &client.MemberTLS{Expires: now.AddDate(1, 0, 0), HTTPExpires: now.Add(time.Hour)}}}
	if got := firstExpiry(members, now); got != "the HTTP certificate of a expires first, on 2030-01-01 01:00 UTC" {
		t.Error(got)
	}
}
