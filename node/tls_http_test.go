package node

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/server/auth"
)

// A node switches through all TLS modes and several certificates without a restart, and reports
// each of them.
func TestHTTPSFollowsReloads(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		dir := filepath.Join(env.dir, "certs")
		_, err := certs.Init(dir, certs.Plan{Days: 29, Nodes: []certs.Node{{Name: "n1", Hosts: []string{"10.0.0.1"}}}})
		must(t, err)
		time.Sleep(27 * 24 * time.Hour)
		m := env.startCluster(1, func(c *Config) { c.Certs, c.TLS = filepath.Join(dir, "n1"), certs.Plain })[0]
		first, err := certs.ReadBundle(m.cfg.Certs, certs.RoleNode)
		must(t, err)
		env.http.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: first.Pool()}
		wantText := func(scheme, path string, words ...string) {
			t.Helper()
			text := fetchText(env.http, scheme+"://10.0.0.1:80"+path)
			for _, w := range words {
				if !strings.Contains(text, w) {
					t.Errorf("%s %s lacks %q: %.2000s", scheme, path, w, text)
				}
			}
		}
		wantText("https", "/ping", "HTTP response to HTTPS client")
		wantText("http", "/cluster", `"scheme":"http"`, "the certificate of n1 expires on 2000-01-30")
		open := idlePlainConn(t, env)

		cfg := m.cfg
		cfg.TLS = certs.Prefer
		must(t, m.Reload(cfg))
		wantText("http", "/cluster", `"scheme":"http"`)
		wantText("https", "/cluster", `"scheme":"https"`, `"plain_clients":{"10.0.9.9"`)

		cfg.TLS = certs.Require
		must(t, m.Reload(cfg))
		must(t, open.SetReadDeadline(time.Now().Add(time.Second)))
		if _, err := io.ReadAll(open); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("a plain connection stays open")
		}
		wantText("http", "/ping", "400 ", "use https://")

		must(t, os.Truncate(filepath.Join(cfg.Certs, certs.NodeFile), 200))
		time.Sleep(3 * filePollInterval)
		wantText("https", "/cluster", "served by "+certs.Serial(first.Chain[0]), "n1 rejected the new certificates", "node.crt is truncated")
		wantText("https", "/metrics", "certificate_reload_failing 1\n", "plain_connections_total 2\n", "http_handshakes_failed_total 1\n",
			fmt.Sprintf(`{kind="node"} %g`, float64(first.Chain[0].NotAfter.Unix())))

		must(t, first.Write(cfg.Certs, certs.RoleNode))
		tree, err := certs.OpenTree(dir)
		must(t, err)
		next, err := tree.Issue(certs.IssueRequest{Role: certs.RoleNode, Name: "n1", Days: 99, Renew: true, Hosts: []string{"10.0.0.1", "db.example"}})
		must(t, err)
		time.Sleep(filePollInterval)
		wantText("https", "/cluster", "served by "+certs.Serial(next), `"state":"well"`)
		g := m.browserGuard()
		g.Loopback = true
		for host, want := range map[string]int{"db.example:80": 0, "other.example": 421} {
			if got, _ := g.Check(&http.Request{Method: "GET", Host: host, ProtoMajor: 1, ProtoMinor: 1}); got != want {
				t.Errorf("the guard returned %d for %s", got, host)
			}
		}
		c, err := env.net.Host("10.0.9.9").Dial(t.Context(), "10.0.0.1:80")
		must(t, err)
		_ = tls.Client(c, &tls.Config{RootCAs: first.Pool(), ServerName: "other.example"}).Handshake()
		time.Sleep(time.Second)
		c.Close()
		for _, want := range []string{"rejected this node's certificate", "db.example, localhost", next.Issuer.CommonName, "until 2000-05-06"} {
			if !strings.Contains(env.logs.String(), want) {
				t.Errorf("after a client has refused the node, the log lacks %q", want)
			}
		}
		m.ReloadFailed(errors.New("line 3 is wrong"))
		wantText("https", "/cluster", "n1 rejected the new settings and still uses the previous ones: line 3 is wrong")
		for _, line := range []string{`msg="rejected the new certificates`, "n1 expires on", "must use http://"} {
			if n := strings.Count(env.logs.String(), line); n != 1 {
				t.Errorf("the log has %q %d times", line, n)
			}
		}
	})
}

// fetchText sends a GET, and returns the status, the serial number of the server's certificate and
// the body as one string. If the request fails, it returns the error text.
func fetchText(c *http.Client, url string) string {
	resp, err := c.Get(url)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if compact, err := json.Marshal(json.RawMessage(body)); err == nil {
		body = compact
	}
	if resp.TLS != nil {
		resp.Status += " served by " + certs.Serial(resp.TLS.PeerCertificates[0])
	}
	return fmt.Sprintln(resp.Status, string(body), err)
}

func idlePlainConn(t *testing.T, env *testEnv) net.Conn {
	c, err := env.net.Host("10.0.9.9").Dial(t.Context(), "10.0.0.1:80")
	must(t, err)
	t.Cleanup(func() { c.Close() })
	_, err = io.WriteString(c, "GET /ping HTTP/1.1\r\nHost: a\r\n\r\n")
	must(t, err)
	_, err = http.ReadResponse(bufio.NewReader(c), nil)
	must(t, err)
	return c
}

// On an address other than loopback, TLS and authentication must both be required unless --insecure
// is set. A reload cannot bypass that rule.
func TestInsecureRule(t *testing.T) {
	running := Config{Name: "a", DataDir: "d", HTTP: "10.0.0.1:1", Peer: "10.0.0.1:2", Certs: "c", Tokens: "t"}.WithDefaults()
	for _, mode := range []certs.Mode{certs.Plain, certs.Prefer, certs.Require} {
		for _, authMode := range []auth.Mode{auth.Off, auth.Observe, auth.Require} {
			c := running
			c.TLS, c.Auth = mode, authMode
			atStart := c.Validate()
			c.HTTP, c.Peer = "127.0.0.1:1", "127.0.0.1:2" // not the addresses that the running node listens on
			_, atReload := running.withReloaded(c)
			if want := mode == certs.Require && authMode == auth.Require; (atStart == nil) != want || (atReload == nil) != want {
				t.Errorf("tls %s, auth %s: at the start %v, at a reload %v", mode, authMode, atStart, atReload)
			}
			c.Insecure = true
			if _, err := running.withReloaded(c); err != nil {
				t.Errorf("tls %s, auth %s, insecure: %v", mode, authMode, err)
			}
		}
	}
}

//test:heavy
func TestPeerNamesWithDotsAndCapitals(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		issuer := issueExternalCert(t, nil, "root")
		env.useHTTPS(issuer.Authorities[0], "db.shop.example")
		nodes := env.startCluster(2, twoPartitions, func(c *Config) {
			c.Name = strings.ToUpper(c.Name) + ".eu"
			c.Certs, c.PeerNames = filepath.Join(env.dir, "certs-"+c.Name), "n*.eu.shop.example"
			must(t, issueExternalCert(t, issuer, strings.ToLower(c.Name)+".shop.example").Write(c.Certs, "tls"))
		})
		env.awaitSettled(nodes...)
		impostor := issueExternalCert(t, issuer, "n1.eu.shop.example").Chain
		if r := nodes[0].trust.Check(impostor, nodes[1].self.UUID); r == nil || r.Reason != membership.ReasonWrongName {
			t.Errorf("the certificate of N1.eu was accepted for N2.eu: %v", r)
		}
		own, _ := nodes[1].certs.NodeCertificate()
		if r := nodes[0].trust.Check([]*x509.Certificate{own}, nodes[1].self.UUID); r != nil {
			t.Errorf("the certificate of N2.eu was rejected: %v", r)
		}
	})
}

// A certificate that is valid for five minutes is healthy at first, and is reported again after each renewal.
//
//test:heavy
func TestShortLivedHTTPCertificate(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		public, err := certs.NewAuthority(certifiedCluster, certs.Days(9))
		must(t, err)
		dir := filepath.Join(env.dir, "web")
		renew := func() {
			b, err := public.Issue(certs.RoleNode, "web", certs.Validity{From: time.Now(), Until: time.Now().Add(5 * time.Minute)}, "shop.example")
			must(t, err)
			must(t, b.Write(dir, "tls"))
		}
		renew()
		env.useHTTPS(public.Certificate, "shop.example")
		env.startCluster(1, twoPartitions, env.newPeerCA(certifiedCluster).certify, func(c *Config) {
			c.HTTPCert, c.HTTPKey = filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
		})
		wantText := func(path, want string) {
			t.Helper()
			if text := fetchText(env.http, "https://10.0.0.1:80"+path); !strings.Contains(text, want) {
				t.Errorf("%s lacks %q: %.2000s", path, want, text)
			}
		}
		const warning = "the HTTP certificate of n1 expires on"
		wantText("/metrics", `certificate_lifetime_seconds{kind="http"} 300`)
		for range 2 {
			time.Sleep(2 * filePollInterval)
			wantText("/cluster", `"state":"well"`)
			time.Sleep(265 * time.Second)
			wantText("/cluster", warning)
			renew()
		}
		if n := strings.Count(env.logs.String(), warning); n != 2 {
			t.Errorf("the log has %d warnings, want one for each certificate", n)
		}
	})
}
