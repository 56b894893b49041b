package connect_test

import (
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/cli/config"
	"cartwheel/internal/cli/errmsg"
	"cartwheel/internal/cli/exit"
	"cartwheel/internal/testkit/clitest"
)

func TestWrongCredentialFiles(t *testing.T) {
	word := writeTempFile(t, "word")
	for line, want := range map[string]string{
		"status --token-file " + writeTempFile(t, ""):              "must contain exactly one token",
		"status --token-file " + writeTempFile(t, "- name: admin"): "must contain exactly one token",
		"status --token-file cwt_" + strings.Repeat("a", 52):       "from the file cwt_...: no such file",
		"status --ca " + t.TempDir():                               "is a directory",
		"status --ca " + word:                                      "contains no PEM certificate",
		"status --cert " + word:                                    "needs both",
		"status --cert " + word + " --cert-key " + word:            "are not a matching certificate and private key",
		"serve --token-file " + word:                               "for serve, use --certs DIR",
	} {
		clitest.Run(t, "", strings.Fields(line)...).Expect(t, line, exit.Usage, "", want)
	}
}

func writeTempFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// networkCommands returns the command lines that have their own way of connecting to a node, or
// their own retry loop.
func networkCommands(t *testing.T) []string {
	return []string{"get b k", "put b k v", "keys b", "count b", "status --watch", "top", "load b -", "export b", "bench", "check",
		"backup " + filepath.Join(t.TempDir(), "new")}
}

func expectAllCommandsFail(t *testing.T, flags, want string) {
	t.Helper()
	for _, line := range networkCommands(t) {
		r := clitest.Run(t, `{"key":"k","value":"v"}`+"\n", strings.Fields(line+" "+flags)...)
		if r.Code != exit.Failed || !strings.Contains(r.Stderr, want) || strings.Contains(r.Stderr, "may or may not") {
			t.Errorf("%s: exit code %d, want %q in:\n%s", line, r.Code, want, r.Stderr)
		}
	}
}

func TestDeniedAccessFailsEveryCommand(t *testing.T) {
	for status, want := range map[int]string{401: "pass a valid token with --token-file", 403: "permission denied: why", 426: "use https://"} {
		s := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.WriteHeader(status)
			_, _ = io.WriteString(w, `{"error": "why"}`)
		}))
		expectAllCommandsFail(t, "--endpoint "+s.URL, want)
		s.Close()
	}
}

func TestBackupHonoursRetryAfter(t *testing.T) {
	var requests atomic.Int64
	s := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Retry-After", "7")
		w.WriteHeader(http.StatusTooManyRequests)
	}))
	clitest.Run(t, "", "backup", filepath.Join(t.TempDir(), "new"), "--retry-for=500ms", "--endpoint", s.URL).
		Expect(t, "backup", exit.Failed, "", "is rate limiting this client", "try again in 7s")
	if n := requests.Load(); n != 2 {
		t.Errorf("%d requests, want one before the wait and one after it", n)
	}
}

func TestInvalidServerCertificatesAreExplained(t *testing.T) {
	issue := func(v certs.Validity) (certs.Bundle, string) {
		a, err := certs.NewAuthority("00000000-0000-4000-8000-000000000000", certs.Days(9))
		if err != nil {
			t.Fatal(err)
		}
		b, err := a.Issue(certs.RoleNode, "a", v, "a.example")
		if err != nil {
			t.Fatal(err)
		}
		return b, writeTempFile(t, string(certs.PEM(a.Certificate)))
	}
	serve := func(b certs.Bundle, ca string) string {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.Config.ErrorLog, s.TLS = log.New(io.Discard, "", 0), &tls.Config{Certificates: []tls.Certificate{b.Certificate()}}
		s.StartTLS()
		t.Cleanup(s.Close)
		return "--ca " + ca + " --endpoint " + s.Listener.Addr().String() // --ca selects https
	}
	now := time.Now()
	good, _ := issue(certs.Days(1))
	old, other := issue(certs.Validity{From: now.Add(-time.Hour), Until: now.Add(-time.Minute)})
	expectAllCommandsFail(t, serve(good, other), "is signed by an unknown CA (")
	expectAllCommandsFail(t, serve(old, other), "expired on "+certs.Date(now.Add(-time.Minute)))
	expectAllCommandsFail(t, serve(issue(certs.Validity{From: now.AddDate(0, 0, 1), Until: now.AddDate(0, 0, 2)})), "check the clocks")
	got := describeFault(good.Certificate().Leaf.VerifyHostname("b.example"), now)
	if !strings.Contains(got, "a.example") || !strings.Contains(got, "not for b.example") {
		t.Errorf("of a wrong name: %s", got)
	}
}

// The node's TLS alert includes neither a name nor a date, and also says "expired" for a
// certificate that is not valid yet.
func TestRejectedClientCertificateIsExplained(t *testing.T) {
	now := time.Now()
	issue := func(from, until int) (certs.Bundle, string) {
		a, err := certs.NewAuthority("c", certs.Days(9))
		if err != nil {
			t.Fatal(err)
		}
		b, err := a.Issue(certs.RoleClient, "shop", certs.Validity{From: now.AddDate(0, 0, from), Until: now.AddDate(0, 0, until)})
		dir := t.TempDir()
		if err := errors.Join(err, b.Write(dir, certs.RoleClient)); err != nil {
			t.Fatal(err)
		}
		return b, " --cert " + filepath.Join(dir, "client.crt") + " --cert-key " + filepath.Join(dir, "client.key")
	}
	good, goodFlags := issue(-1, 1)
	old, oldFlags := issue(-2, -1)
	early, earlyFlags := issue(1, 2)
	other, otherFlags := issue(-1, 1)
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	// With TLS 1.3, a client may see the connection close before it reads the alert.
	s.TLS = &tls.Config{ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: good.Pool(), MaxVersion: tls.VersionTLS12}
	s.TLS.ClientCAs.AddCert(old.Authorities[0])
	s.TLS.ClientCAs.AddCert(early.Authorities[0])
	s.StartTLS()
	defer s.Close()
	get := "get b k --endpoint " + s.URL + "," + s.URL + "/ --ca " + writeTempFile(t, string(certs.PEM(s.Certificate())))
	for flags, want := range map[string]string{
		oldFlags:   "client shop of cluster c expired on " + certs.Date(old.Chain[0].NotAfter),
		earlyFlags: "client shop of cluster c is not valid before " + certs.Date(early.Chain[0].NotBefore),
		otherFlags: `client shop of cluster c is signed by the CA "` + other.Chain[0].Issuer.CommonName,
	} {
		if r := clitest.Run(t, "", strings.Fields(get+flags)...); r.Code != exit.Failed || strings.Count(r.Stderr, want) != 1 {
			t.Errorf("exit code %d, want %q once in:\n%s", r.Code, want, r.Stderr)
		}
	}
	if r := clitest.Run(t, "", strings.Fields(get+goodFlags)...); strings.Contains(r.Stderr, "certificate") {
		t.Errorf("of a good certificate: %s", r.Stderr)
	}
}

func TestPeerPortAsEndpoint(t *testing.T) {
	// A peer port without TLS resets the connection, and a peer port with TLS sends a rejection.
	for _, answer := range []string{"", "\x00\x20no HTTP at all\n"} {
		s := clitest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			c, _, _ := http.NewResponseController(w).Hijack()
			defer c.Close()
			if _, _ = io.WriteString(c, answer); answer == "" {
				_ = c.(*net.TCPConn).SetLinger(0)
			}
		}))
		clitest.Run(t, "", "status", "--endpoint", s.URL).Expect(t, "status", exit.Failed, "", "no node responded", "its --peer address")
		s.Close()
	}
}

func describeFault(err error, now time.Time) string {
	fault, advice := errmsg.CertificateFault(err, now)
	return errmsg.Message{Problem: fault, Advice: advice}.String()
}

func TestEndpointFlagOverridesEnvironment(t *testing.T) {
	f := clitest.StartFakeNode(t)
	f.Intercept = func(http.ResponseWriter, *http.Request, []byte) bool {
		t.Error("the node from the environment got a request")
		return false
	}
	clitest.Run(t, "", "get", "b", "k", "--endpoint", clitest.RefusingAddress(t), "--endpoint", clitest.RefusingAddress(t)+","+clitest.RefusingAddress(t)).Expect(t, "get", 1, "", "no node responded")
}

// Users paste addresses in many forms, including the URL of the web console.
func TestEndpointIsNormalized(t *testing.T) {
	clitest.StartFakeNode(t)
	node := os.Getenv(config.EndpointVariable)
	clitest.Run(t, "", "put", "b", "k", "v").Expect(t, "put", 0, "")
	for _, address := range []string{node + "/", node + "/ui/", node + "/ui/#/data/b/k", strings.TrimPrefix(node, "http://")} {
		clitest.Run(t, "", "get", "b", "k", "--endpoint", address).Expect(t, address, 0, "v")
	}
	clitest.Run(t, "", "get", "b", "k", "--endpoint", strings.Replace(node, "http", "https", 1)).
		Expect(t, "https", exit.Failed, "", "the node does not use TLS; use http:// instead of https://")
}
