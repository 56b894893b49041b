package operations

import (
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
)

const firstVersion = "eaa17db"

// buildFirst builds the first version from the history of the repository, as it was released.
var buildFirst = sync.OnceValues(func() (*e2e.Lab, error) { return lab.BuildCommit(firstVersion) })

// firstLab returns a lab that starts the first version.
func firstLab(t *testing.T) *e2e.Lab {
	t.Helper()
	if !e2e.IsLong() {
		t.Skip("building " + firstVersion + " takes a minute: make test-long does")
	}
	e2e.RequireTools(t, "git", "tar")
	if err := exec.Command("git", "-C", lab.Root, "cat-file", "-e", firstVersion).Run(); err != nil {
		t.Skipf("this copy of the repository lacks the commit %s: %v", firstVersion, err)
	}
	first, err := buildFirst()
	if err != nil {
		t.Fatal(err)
	}
	return first
}

// restartAs stops a node in order, and starts it with the program of a lab.
func restartAs(t *testing.T, n *e2e.Node, l *e2e.Lab, flags ...string) {
	t.Helper()
	if code := n.Stop(t, syscall.SIGTERM); code != 0 {
		t.Fatalf("%s ended with %d", n.Name, code)
	}
	n.Lab = l
	n.Start(t, flags...)
}

// tells waits until a command that asks the node ends with 0, and has printed the text.
func tells(t *testing.T, n *e2e.Node, text string, args ...string) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, fmt.Sprintf("%v at %s", args, n.Name), func() error {
		cmd := exec.CommandContext(t.Context(), lab.Binary, append(args, "--endpoint", "http://"+n.HTTP)...)
		cmd.Env = lab.Environment()
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), text) {
			return errors.Join(err, fmt.Errorf("want %q in:\n%s", text, out))
		}
		return nil
	})
}

// TestRollingUpgrade takes three nodes from the first version to this one and back, as the manual says, while clients write.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	first := firstLab(t)
	nodes := lab.StartClusterWithBinary(t, first, 3)
	endpoints := client.Config{Endpoints: []string{nodes[0].HTTP, nodes[1].HTTP, nodes[2].HTTP}, Cooldown: 100 * time.Millisecond}
	w := startCounting(t, endpoints)
	for i, says := range []string{
		"versions differ: 0.1.0 on n2, n3; e2e on n1\n", "versions differ: 0.1.0 on n3; e2e on n1, n2\n",
		"version: e2e on n1, n2, n3\ndowngrade to 0.1.0: possible\n",
	} {
		w.await(t)
		restartAs(t, nodes[i], lab)
		tells(t, nodes[i], "healthy: all 3 members are up", "status", "--check")
		tells(t, nodes[0], says, "status")
		if i == 0 {
			tells(t, nodes[0], "member n2 runs an older version", "tombstones", "--json")
		}
	}
	w.await(t)
	held := heldContext(t, w.client)
	w.mayReread.Store(true)
	for i, n := range nodes {
		restartAs(t, n, first)
		n.AwaitReady(t)
		for _, other := range nodes {
			other.AwaitAlive(t, len(nodes))
		}
		if i < 2 {
			tells(t, nodes[2], "healthy: all 3 members are up", "status", "--check")
		}
		w.await(t)
		w.mayReread.Store(false) // from now on all members give contexts of the first form
	}
	t.Attr("upgrade_and_back", w.finish(t))
	if err := held(); !errors.Is(err, client.ErrBadRequest) {
		t.Errorf("the manual says that the first version refuses contexts of the present form: %v", err)
	}
}

// heldContext gets a context with a character that only the present form has. It returns a write with that context.
func heldContext(t *testing.T, c *client.Client) func() error {
	t.Helper()
	key, value, opts := client.Key{Bucket: "b", Key: "held"}, client.Value{Body: []byte("v")}, client.PutOptions{ReturnBody: true}
	put := func() error {
		o, err := c.Put(t.Context(), key, value, opts)
		if err == nil {
			opts.Context = o.Context
		}
		return err
	}
	e2e.Eventually(t, e2e.ShortTimeout, "a context of the present form", func() error {
		if err := put(); err != nil || strings.ContainsAny(opts.Context, "+/=") {
			return err
		}
		return errors.New(opts.Context)
	})
	return put
}

// TestRollingRestartBehindProxy restarts each node behind HAProxy. Neither the proxy nor the client tries anything twice.
func TestRollingRestartBehindProxy(t *testing.T) {
	t.Parallel()
	if !e2e.IsLong() {
		t.Skip("three nodes drain for 5 s each: make test-long waits for them")
	}
	nodes := lab.StartCluster(t, 3)
	addr := proxies["haproxy"].startBefore(t, [3]*e2e.Node(nodes), strings.NewReplacer("option redispatch", "retries 0").Replace)
	w := startCounting(t, client.Config{Endpoints: []string{addr}, Retries: -1})
	for _, n := range nodes {
		w.await(t)
		restartAs(t, n, lab)
		tells(t, n, "healthy: all 3 members are up", "status", "--check")
		e2e.Eventually(t, e2e.ShortTimeout, "the proxy uses "+n.Name+" again", func() error {
			if n.Metric(t, `cartwheel_request_seconds_count{op="put"}`) == 0 && !t.Failed() {
				return errors.New("it has had no write")
			}
			return nil
		})
	}
	t.Attr("restart_behind_proxy", w.finish(t))
}

// TestDowngradeLimited shows with the first version that what "status" says of expiry and reaping is so.
func TestDowngradeLimited(t *testing.T) {
	t.Parallel()
	first := firstLab(t)
	n := lab.StartCluster(t, 1)[0]
	restartAs(t, n, lab, "--reap-after", "1s")
	tells(t, n, "downgrade to 0.1.0: possible\n", "status")
	tells(t, n, "", "put", "b", "deleted", "v")
	through(t, "DELETE", n.HTTP, "/buckets/b/keys/deleted", "", "Host", n.HTTP)
	tells(t, n, "possible with restrictions\n  Tombstones have been reaped", "status")
	restartAs(t, n, lab)
	tells(t, n, "", "put", "b", "ended", "too late", "--ttl", "1ms")
	tells(t, n, "possible with restrictions\n  This cluster uses expiry", "status")
	tells(t, n, "", "props", "sessions", "ttl=1ms")
	is := func(key string, want int) {
		t.Helper()
		if a := through(t, "GET", n.HTTP, "/buckets/b/keys/"+key, "", "Host", n.HTTP); a.status != want {
			t.Errorf("%s: %d, want %d", key, a.status, want)
		}
	}
	is("ended", http.StatusNotFound)

	restartAs(t, n, first)
	n.AwaitReady(t)
	is("ended", http.StatusOK)
	is("deleted", http.StatusNotFound)
	tells(t, n, "", "put", "sessions", "k", "for ever")

	restartAs(t, n, lab)
	tells(t, n, "for ever", "get", "sessions", "k")
	is("ended", http.StatusNotFound)
}

// TestDowngradeClosed shows that the first version takes a ring after a join, and refuses it after a replacement.
func TestDowngradeClosed(t *testing.T) {
	t.Parallel()
	first := firstLab(t)
	n := lab.StartCluster(t, 2)[0]
	tells(t, n, "", "put", "b", "k", "kept")
	joined := lab.NewNode(t, "n3", t.TempDir(), "--join", n.Peer)
	joined.Start(t)
	tells(t, n, "on n1, n2, n3\ndowngrade to 0.1.0: possible\n", "status")
	restartAs(t, n, first)
	tells(t, n, "kept", "get", "b", "k", "--r", "3")
	restartAs(t, n, lab)

	joined.Kill()
	lab.NewNode(t, "n4", t.TempDir(), "--join", n.Peer, "--replace", "n3").Start(t)
	tells(t, n, "not possible\n  Version 0.1.0 cannot read this ring (format 2)", "status")
	restartAs(t, n, first)
	if code, err := n.Wait(t, e2e.ShortTimeout), n.Stderr.CheckContains("format 2, this program knows format 1"); code != 1 || err != nil {
		t.Errorf("the first version ended with %d: %v", code, err)
	}
	n.Lab = lab // the attempt has done no harm
	n.Start(t)
	tells(t, n, "kept", "get", "b", "k", "--r", "3")
}
