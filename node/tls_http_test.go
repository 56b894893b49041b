package node_test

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
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// A node switches through all TLS modes and several certificates without a restart, and reports
// each of them.
func TestHTTPSFollowsReloads(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		dir := filepath.Join(env.Dir, "certs")
		_, err := certs.Init(dir, certs.Plan{Days: 29, Nodes: []certs.Node{{Name: "n1", Hosts: []string{"10.0.0.1"}}}})
		nodetest.Must(t, err)
		time.Sleep(27 * 24 * time.Hour)
		m := env.StartCluster(1, func(c *node.Config) { c.Certs, c.TLS, c.Auth = filepath.Join(dir, "n1"), certs.Plain, auth.Off })[0]
		first, err := certs.ReadBundle(m.Config.Certs, certs.RoleNode)
		nodetest.Must(t, err)
		env.HTTP.Transport.(*http.Transport).TLSClientConfig = &tls.Config{RootCAs: first.Pool()}
		wantText := func(scheme, path string, words ...string) {
			t.Helper()
			text := fetchText(env.HTTP, scheme+"://10.0.0.1:80"+path)
			for _, w := range words {
				if !strings.Contains(text, w) {
					t.Errorf("%s %s lacks %q: %.2000s", scheme, path, w, text)
				}
			}
		}
		wantText("https", "/ping", "HTTP response to HTTPS client")
		wantText("http", "/cluster", `"scheme":"http"`, "the certificate of n1 expires on 2000-01-30")
		open := idlePlainConn(t, env)

		cfg := m.Config
		cfg.TLS = certs.Prefer
		nodetest.Must(t, m.Reload(cfg))
		wantText("http", "/cluster", `"scheme":"http"`)
		wantText("https", "/cluster", `"scheme":"https"`, `"plain_clients":{"10.0.9.9"`)

		cfg.TLS = certs.Require
		nodetest.Must(t, m.Reload(cfg))
		nodetest.Must(t, open.SetReadDeadline(time.Now().Add(time.Second)))
		if _, err := io.ReadAll(open); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Error("a plain connection stays open")
		}
		wantText("http", "/ping", "400 ", "use https://")

		nodetest.Must(t, os.Truncate(filepath.Join(cfg.Certs, certs.NodeFile), 200))
		time.Sleep(3 * node.FilePollInterval)
		wantText("https", "/cluster", "served by "+certs.Serial(first.Chain[0]), "n1 rejected the new certificates", "node.crt is truncated")
		wantText("https", "/metrics", "certificate_reload_failing 1\n", "plain_connections_total 2\n", "http_handshakes_failed_total 1\n",
			fmt.Sprintf(`{kind="node"} %g`, float64(first.Chain[0].NotAfter.Unix())))

		nodetest.Must(t, first.Write(cfg.Certs, certs.RoleNode))
		tree, err := certs.OpenTree(dir)
		nodetest.Must(t, err)
		next, err := tree.Issue(certs.IssueRequest{Role: certs.RoleNode, Name: "n1", Days: 99, Renew: true, Hosts: []string{"10.0.0.1", "db.example"}})
		nodetest.Must(t, err)
		time.Sleep(node.FilePollInterval)
		wantText("https", "/cluster", "served by "+certs.Serial(next), `"state":"well"`)
		g := m.BrowserGuard()
		g.Loopback = true
		for host, want := range map[string]int{"db.example:80": 0, "other.example": 421} {
			if got, _ := g.Check(&http.Request{Method: "GET", Host: host, ProtoMajor: 1, ProtoMinor: 1}); got != want {
				t.Errorf("the guard returned %d for %s", got, host)
			}
		}
		c, err := env.Net.Host("10.0.9.9").Dial(t.Context(), "10.0.0.1:80")
		nodetest.Must(t, err)
		_ = tls.Client(c, &tls.Config{RootCAs: first.Pool(), ServerName: "other.example"}).Handshake()
		time.Sleep(time.Second)
		c.Close()
		for _, want := range []string{"rejected this node's certificate", "db.example, localhost", next.Issuer.CommonName, "until 2000-05-06"} {
			if !strings.Contains(env.Logs.String(), want) {
				t.Errorf("after a client has refused the node, the log lacks %q", want)
			}
		}
		m.ReloadFailed(errors.New("line 3 is wrong"))
		wantText("https", "/cluster", "n1 rejected the new settings and still uses the previous ones: line 3 is wrong")
		for _, line := range []string{`msg="rejected the new certificates`, "n1 expires on", "must use http://"} {
			if n := strings.Count(env.Logs.String(), line); n != 1 {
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

func idlePlainConn(t *testing.T, env *nodetest.Env) net.Conn {
	c, err := env.Net.Host("10.0.9.9").Dial(t.Context(), "10.0.0.1:80")
	nodetest.Must(t, err)
	t.Cleanup(func() { c.Close() })
	_, err = io.WriteString(c, "GET /ping HTTP/1.1\r\nHost: a\r\n\r\n")
	nodetest.Must(t, err)
	_, err = http.ReadResponse(bufio.NewReader(c), nil)
	nodetest.Must(t, err)
	return c
}

func TestPeerNamesWithDotsAndCapitals(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		issuer := issueExternalCert(t, nil, "root")
		useHTTPS(env, issuer.Authorities[0], "db.shop.example")
		nodes := env.StartCluster(2, nodetest.TwoPartitions, func(c *node.Config) {
			c.Name = strings.ToUpper(c.Name) + ".eu"
			c.Certs, c.PeerNames, c.Auth = filepath.Join(env.Dir, "certs-"+c.Name), "n*.eu.shop.example", auth.Off
			nodetest.Must(t, issueExternalCert(t, issuer, strings.ToLower(c.Name)+".shop.example").Write(c.Certs, "tls"))
		})
		env.AwaitSettled(nodes...)
		impostor := issueExternalCert(t, issuer, "n1.eu.shop.example").Chain
		if r := nodes[0].Trust().Check(impostor, nodes[1].Self().UUID); r == nil || r.Reason != membership.ReasonWrongName {
			t.Errorf("the certificate of N1.eu was accepted for N2.eu: %v", r)
		}
		own, _ := nodes[1].Certs().NodeCertificate()
		if r := nodes[0].Trust().Check([]*x509.Certificate{own}, nodes[1].Self().UUID); r != nil {
			t.Errorf("the certificate of N2.eu was rejected: %v", r)
		}
	})
}

// A certificate that is valid for five minutes is healthy at first, and is reported again after each renewal.
func TestShortLivedHTTPCertificate(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		public, err := certs.NewAuthority(certifiedCluster, certs.Days(9))
		nodetest.Must(t, err)
		dir := filepath.Join(env.Dir, "web")
		renew := func() {
			b, err := public.Issue(certs.RoleNode, "web", certs.Validity{From: time.Now(), Until: time.Now().Add(5 * time.Minute)}, "shop.example")
			nodetest.Must(t, err)
			nodetest.Must(t, b.Write(dir, "tls"))
		}
		renew()
		useHTTPS(env, public.Certificate, "shop.example")
		env.StartCluster(1, nodetest.TwoPartitions, newPeerCA(env, certifiedCluster).certify, func(c *node.Config) {
			c.HTTPCert, c.HTTPKey = filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key")
		})
		wantText := func(path, want string) {
			t.Helper()
			if text := fetchText(env.HTTP, "https://10.0.0.1:80"+path); !strings.Contains(text, want) {
				t.Errorf("%s lacks %q: %.2000s", path, want, text)
			}
		}
		const warning = "the HTTP certificate of n1 expires on"
		wantText("/metrics", `certificate_lifetime_seconds{kind="http"} 300`)
		for range 2 {
			time.Sleep(2 * node.FilePollInterval)
			wantText("/cluster", `"state":"well"`)
			time.Sleep(265 * time.Second)
			wantText("/cluster", warning)

			metrics := fetchText(env.HTTP, "https://10.0.0.1:80/metrics")
			expiry := seriesValue(t, metrics, `cartwheel_certificate_expiry_timestamp_seconds{kind="http"}`)
			if left := time.Until(time.Unix(int64(expiry), 0)); left <= 0 || left > 35*time.Second {
				t.Errorf("by its metric, the certificate expires in %v, want at most 35s", left)
			}
			renew()
		}
		if n := strings.Count(env.Logs.String(), warning); n != 2 {
			t.Errorf("the log has %d warnings, want one for each certificate", n)
		}
	})
}
