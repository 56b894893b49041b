package largevalues

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// lifeOptions describes the network of a lifeCluster.
type lifeOptions struct {
	withTLS       bool
	bitsPerSecond int // 0 for no limit
}

// lifeCluster is a cluster of small nodes in network namespaces. Every method ends the test if it fails.
type lifeCluster struct {
	t       *testing.T
	options lifeOptions
	network *e2e.Network
	nodes   []*e2e.Node // the members, by the index of their namespace
	joiner  *e2e.Node   // the fourth node, which only join starts

	scheme string   // of the endpoint for commands
	env    []string // for commands
}

// startLifeCluster starts three nodes.
func startLifeCluster(t *testing.T, o lifeOptions) *lifeCluster {
	c := &lifeCluster{t: t, options: o, network: e2e.NewNetwork(t, lab, 4), scheme: "http"}
	dir := t.TempDir()
	seed := net.JoinHostPort(e2e.NodeAddr(0), e2e.NamespacePeerPort)
	for i := range 4 {
		c.nodes = append(c.nodes, c.network.NewNode(i, dir, "--memory", "256MiB", "--partitions", "16", "--join", seed))
		if o.bitsPerSecond > 0 {
			c.network.LimitBandwidth(t, i, o.bitsPerSecond)
		}
	}
	if o.withTLS {
		c.requireTLS()
	}

	c.joiner = c.nodes[3]
	c.nodes = c.nodes[:3]
	for _, n := range c.nodes {
		n.Args = append(n.Args, "--expect", "3")
	}
	e2e.Restart(t, c.nodes, c.nodes...)
	c.awaitRepair()
	return c
}

// requireTLS makes the nodes require TLS and tokens, and makes all requests and commands use them.
func (c *lifeCluster) requireTLS() {
	dir := c.t.TempDir()
	args := []string{"certs", "init", "--dir", dir}
	for i, n := range c.nodes {
		args = append(args, n.Name+"="+e2e.NodeAddr(i))
		n.Args = slices.DeleteFunc(n.Args, func(arg string) bool { return arg == "--insecure" })
		n.Args = append(n.Args, "--certs", filepath.Join(dir, n.Name))
	}
	c.run(c.nodes[0], e2e.Command{Args: args})

	caFile := filepath.Join(dir, "ca", "ca.crt")
	tokenFile := filepath.Join(dir, "admin.token")
	c.scheme = "https"
	c.env = []string{"CARTWHEEL_CA=" + caFile, "CARTWHEEL_TOKEN_FILE=" + tokenFile}

	ca, err := os.ReadFile(caFile)
	c.must(err)
	token, err := os.ReadFile(tokenFile)
	c.must(err)

	client := c.network.RouterLab.HTTP
	transport := client.Transport.(*http.Transport)
	transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	transport.TLSClientConfig.RootCAs.AppendCertsFromPEM(ca)
	client.Transport = lifeTLSTransport{transport, strings.TrimSpace(string(token))}
}

// lifeTLSTransport sends the harness's plain requests with TLS and a token.
type lifeTLSTransport struct {
	*http.Transport
	token string
}

func (t lifeTLSTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Scheme = "https"
	r.Header.Set("Authorization", "Bearer "+t.token)
	return t.Transport.RoundTrip(r)
}

func (c *lifeCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// request sends one request without retries, checks its status, and returns the response's header and body.
func (c *lifeCluster) request(status int, at *e2e.Node, method, path string, body []byte, headers ...string) (http.Header, []byte) {
	c.t.Helper()
	req, err := http.NewRequest(method, "http://"+at.HTTP+path, bytes.NewReader(body))
	c.must(err)
	for pair := range slices.Chunk(headers, 2) {
		req.Header.Set(pair[0], pair[1])
	}

	resp, err := at.Lab.HTTP.Do(req)
	c.must(err)
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	c.must(err)

	if resp.StatusCode != status {
		c.t.Fatalf("%s: %s %s: %d %.600q, want status %d", at.Name, method, path, resp.StatusCode, got, status)
	}
	return resp.Header, got
}

// tryRun runs a command against a node.
func (c *lifeCluster) tryRun(at *e2e.Node, command e2e.Command) (stderr string, code int) {
	command.Env = append(slices.Clone(c.env), "CARTWHEEL_ENDPOINT="+c.scheme+"://"+at.HTTP)
	p, code := at.Lab.Run(c.t, e2e.LongTimeout, command)
	return p.Stderr.String(), code
}

// run is like tryRun for a command that must succeed.
func (c *lifeCluster) run(at *e2e.Node, command e2e.Command) {
	c.t.Helper()
	if stderr, code := c.tryRun(at, command); code != 0 {
		c.t.Fatalf("%v: exit code %d: %s", command.Args, code, stderr)
	}
}

// isolate drops all traffic between a node and the other members, until the network is healed.
func (c *lifeCluster) isolate(n *e2e.Node) {
	for i, other := range c.nodes {
		if other != n {
			c.must(c.network.Partition([]int{slices.Index(c.nodes, n)}, []int{i}))
		}
	}
}

// awaitRepair waits until all members are up, and neither repair nor a membership change is in progress.
func (c *lifeCluster) awaitRepair() {
	c.t.Helper()
	e2e.Eventually(c.t, e2e.LongTimeout, "the cluster is in sync", func() error {
		for _, n := range c.nodes {
			if v := n.ClusterView(c.t); !v.Settled || e2e.CountAlive(v.Members) != len(c.nodes) {
				return fmt.Errorf("%s reports %+v", n.Name, v)
			}
		}
		return e2e.CheckRepaired(c.t, c.nodes)
	})
}

// join adds the fourth node, and waits until it has its partitions. Its weight makes it an owner of every key.
func (c *lifeCluster) join() {
	c.joiner.Args = append(c.joiner.Args, "--weight", "100")
	c.nodes = append(c.nodes, c.joiner)
	e2e.Restart(c.t, c.nodes, c.joiner)
	c.awaitRepair()
}
