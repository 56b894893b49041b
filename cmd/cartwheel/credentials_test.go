package main

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/certs"
	"cartwheel/internal/settings"
)

func savedAs(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTokenAsPeopleSaveIt(t *testing.T) {
	t.Setenv(settings.TokenFileVariable, savedAs(t, "third"))
	t.Setenv(settings.TokenVariable, "second\r\n")
	for _, text := range []string{"ab", " ab \r\n\r\n", "\ufeffab\n", "\xff\xfea\x00b\x00\r\x00\n\x00", "\xfe\xff\x00a\x00b"} {
		if found, err := (&credentialFiles{token: savedAs(t, text)}).read(); err != nil || found.token != "ab" {
			t.Errorf("%q gives %q, %v", text, found.token, err)
		}
	}
	if found, err := new(credentialFiles).read(); err != nil || found.token != "second" {
		t.Errorf("the environment gives %q, %v", found.token, err)
	}
}

func TestWrongCredentialFiles(t *testing.T) {
	word := savedAs(t, "word")
	for line, want := range map[string]string{
		"status --token-file " + savedAs(t, ""):              "must hold one token",
		"status --token-file " + savedAs(t, "- name: admin"): "must hold one token",
		"status --token-file cwt_" + strings.Repeat("a", 52): "from the file cwt_...: no such file",
		"status --ca " + t.TempDir():                         "is a directory",
		"status --ca " + word:                                "holds no certificate",
		"status --cert " + word:                              "needs both",
		"status --cert " + word + " --cert-key " + word:      "are not a certificate and its key",
		"serve --token-file " + word:                         "serve takes --certs DIR",
	} {
		cartwheel(t, "", strings.Fields(line)...).expect(t, line, exitUsage, "", want)
	}
}

// askers are commands with a way of their own to a node, or with a loop that repeats.
func askers(t *testing.T) []string {
	return []string{"get b k", "put b k v", "keys b", "count b", "status --watch", "top", "load b -", "export b", "bench", "check",
		"backup " + filepath.Join(t.TempDir(), "new")}
}

func expectAllSay(t *testing.T, flags, want string) {
	t.Helper()
	for _, line := range askers(t) {
		r := cartwheel(t, `{"key":"k","value":"v"}`+"\n", strings.Fields(line+" "+flags)...)
		if r.code != exitFailed || !strings.Contains(r.stderr, want) || strings.Contains(r.stderr, "may or may not") {
			t.Errorf("%s: exit code %d, want %q in:\n%s", line, r.code, want, r.stderr)
		}
	}
}

func TestRefusalsEndEveryCommand(t *testing.T) {
	for status, want := range map[int]string{401: "give a token with --token-file", 403: "not allowed: why", 426: "write https://"} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"error": "why"}`)
		}))
		expectAllSay(t, "--endpoint "+s.URL, want)
		s.Close()
	}
}

func TestBackupWaitsItsTurn(t *testing.T) {
	var requests atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Retry-After", "7")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	defer s.Close()
	cartwheel(t, "", "backup", filepath.Join(t.TempDir(), "new"), "--retry-for=500ms", "--endpoint", s.URL).
		expect(t, "backup", exitFailed, "", "limits this client", "try again in 7s")
	if n := requests.Load(); n != 2 {
		t.Errorf("%d requests, want one before the wait and one after it", n)
	}
}

func TestWrongCertificatesAreNamed(t *testing.T) {
	issue := func(v certs.Validity) (certs.Bundle, string) {
		a, err := certs.NewAuthority("00000000-0000-4000-8000-000000000000", certs.Days(9))
		if err != nil {
			t.Fatal(err)
		}
		b, err := a.Issue(certs.RoleNode, "a", v, "a.example")
		if err != nil {
			t.Fatal(err)
		}
		return b, savedAs(t, string(certs.PEM(a.Certificate)))
	}
	serve := func(b certs.Bundle, ca string) string {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.Config.ErrorLog, s.TLS = log.New(io.Discard, "", 0), &tls.Config{Certificates: []tls.Certificate{b.Certificate()}}
		s.StartTLS()
		t.Cleanup(s.Close)
		return "--ca " + ca + " --endpoint " + s.Listener.Addr().String() // --ca makes it https
	}
	now := time.Now()
	good, _ := issue(certs.Days(1))
	old, other := issue(certs.Validity{From: now.Add(-time.Hour), Until: now.Add(-time.Minute)})
	expectAllSay(t, serve(good, other), "is of an unknown authority (")
	expectAllSay(t, serve(old, other), "expired on "+certs.Date(now.Add(-time.Minute)))
	expectAllSay(t, serve(issue(certs.Validity{From: now.AddDate(0, 0, 1), Until: now.AddDate(0, 0, 2)})), "check the clocks")
	got := certificateFault(good.Certificate().Leaf.VerifyHostname("b.example"), now)
	if !strings.Contains(got, "a.example") || !strings.Contains(got, "not for b.example") {
		t.Errorf("of a wrong name: %s", got)
	}
}
