package bulkjobs

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// cluster is three nodes, of which the commands reach only the first, through the relay.
type cluster struct {
	nodes []*e2e.Node
	relay *relay

	owner *testing.T // the test at whose end the nodes are killed, even if a subtest has restarted them
	home  string     // holds the commands' cache directory
}

func startCluster(t *testing.T) *cluster {
	nodes := lab.StartCluster(t, 3, "--partitions", "32")
	c := &cluster{nodes: nodes, relay: startRelay(t, nodes[0].HTTP), owner: t, home: t.TempDir()}
	c.awaitAllReplicas(t)
	return c
}

// awaitAllReplicas waits until each node can read from all replicas, which may still differ.
func (c *cluster) awaitAllReplicas(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes {
		n.AwaitAlive(t, len(c.nodes))
		e2e.Eventually(t, e2e.ShortTimeout, n.Name+" reads from all replicas", func() error {
			if recovering := n.ClusterView(t).Repair.Unsure; len(recovering) > 0 {
				return fmt.Errorf("it is recovering %d partitions", len(recovering))
			}

			_, err := lab.Get("http://" + n.HTTP + "/buckets/probe/keys/k?format=json&pr=all")
			return err
		})
	}
}

// restart starts a killed node again.
func (c *cluster) restart(t *testing.T, n *e2e.Node) {
	t.Helper()
	n.Start(c.owner)
	n.AwaitReady(t)
	c.awaitAllReplicas(t)
}

// kill frees the CPU of a cluster that is no longer needed.
func (c *cluster) kill() {
	for _, n := range c.nodes {
		n.Kill()
	}
}

// environment returns the variables for a command. On macOS, the cache directory depends on HOME.
func (c *cluster) environment() []string {
	return []string{
		"CARTWHEEL_ENDPOINT=http://" + c.relay.addr,
		"XDG_CACHE_HOME=" + filepath.Join(c.home, "cache"),
		"HOME=" + c.home,
	}
}

func (c *cluster) start(t *testing.T, args ...string) *e2e.Process {
	t.Helper()
	return lab.Start(t, e2e.Command{Args: args, Env: c.environment()})
}

// run runs a command that must succeed.
func (c *cluster) run(t *testing.T, args ...string) *e2e.Process {
	t.Helper()
	p := c.start(t, args...)
	expectSuccess(t, p)
	return p
}

// runLine runs a line of shell code that must succeed, and that starts with "cartwheel". stdin
// may be nil.
func (c *cluster) runLine(t *testing.T, line string, stdin io.Reader) *e2e.Process {
	t.Helper()
	arguments, isCommand := strings.CutPrefix(line, "cartwheel ")
	if !isCommand {
		t.Fatalf("%q is not a command of cartwheel", line)
	}

	shell := []string{"sh", "-c", `exec "$0" ` + arguments}
	p := lab.Start(t, e2e.Command{Wrapper: shell, Env: c.environment(), Stdin: stdin})
	expectSuccess(t, p)
	return p
}

func expectSuccess(t *testing.T, p *e2e.Process) {
	t.Helper()
	if code := p.Wait(t, e2e.LongTimeout); code != 0 {
		t.Fatalf("the command exited with code %d:\n%s", code, p.Stderr.String())
	}
}

// load stores JSON lines through the second node, so it works during a fault of the other nodes.
func (c *cluster) load(t *testing.T, bucket string, lines io.Reader, flags ...string) {
	t.Helper()
	args := append([]string{"load", bucket, "-", "--ring-aware=false", "--endpoint", c.nodes[1].HTTP}, flags...)
	expectSuccess(t, lab.Start(t, e2e.Command{Args: args, Stdin: lines}))
}

// recordLines returns the first count records as JSON lines.
func recordLines(t *testing.T, records e2e.Records, count int) *bytes.Buffer {
	t.Helper()
	var lines bytes.Buffer
	if err := records.WriteLines(&lines, 0, count); err != nil {
		t.Fatal(err)
	}
	return &lines
}

// expectValues checks that the bucket has only the first count keys of [e2e.Records], and that each
// key has one value on all replicas together. It uses the route /buckets, which shows even siblings
// with equal values.
func (c *cluster) expectValues(t *testing.T, bucket string, count int, valueOf func(i int) []byte) {
	t.Helper()
	counted := c.run(t, "count", bucket).Stdout.String()
	if strings.TrimSpace(counted) != strconv.Itoa(count) {
		t.Errorf("the count of the keys is %q, want %d", counted, count)
	}

	records := e2e.Records{Bucket: bucket}
	get := func(dst []byte, i int) []byte { return e2e.AppendGet(dst, records.Path(i)+"?r=all") }
	compare := func(i int, got e2e.PipelineResponse) error {
		if got.Status != http.StatusOK || !bytes.Equal(got.Body, valueOf(i)) {
			return fmt.Errorf("%s has the status %d and the body %.60q, want %.60q", records.Key(i), got.Status, got.Body, valueOf(i))
		}
		return nil
	}

	reads := e2e.Pipeline{Addr: c.nodes[0].HTTP, Connections: 4, Depth: 16, Timeout: e2e.LongTimeout}
	if err := reads.Run(count, get, compare); err != nil {
		t.Error(err)
	}
}

// expectRecords is like expectValues for the values that records generates.
func (c *cluster) expectRecords(t *testing.T, records e2e.Records, count int) {
	t.Helper()
	c.expectValues(t, records.Bucket, count, func(i int) []byte { return records.Value(nil, i) })
}

// expectSameLines reports the first line in which two texts differ.
func expectSameLines(t *testing.T, got, want string) {
	t.Helper()
	if got == want {
		return
	}

	gotLines, wantLines := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			t.Fatalf("line %d is %.200q, want %.200q", i+1, gotLines[i], wantLines[i])
		}
	}
	t.Fatalf("the text has %d lines, want %d", len(gotLines), len(wantLines))
}
