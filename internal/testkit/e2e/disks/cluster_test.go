package disks

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"cartwheel/client"
	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/testdisk"
)

const clusterSize = 3

// cluster is three nodes with a disk each, and the keys that they have acknowledged.
type cluster struct {
	nodes []*e2e.Node
	disks []*testdisk.Disk

	mu      sync.Mutex
	keys    []key
	nextKey key
}

// startCluster uses the configurations in turn for the nodes' disks.
func startCluster(t *testing.T, configs ...testdisk.Config) *cluster {
	c := &cluster{}
	for i := range clusterSize {
		flags := []string{"--expect", fmt.Sprint(clusterSize), "--partitions", "16", "--memory", "512MiB"}
		if i > 0 {
			flags = append(flags, "--join", c.nodes[0].Peer)
		}

		disk := testdisk.New(t, configs[i%len(configs)])
		c.disks = append(c.disks, disk)
		c.nodes = append(c.nodes, lab.NewNode(t, fmt.Sprintf("n%d", i+1), filepath.Join(disk.Dir, "data"), flags...))
	}

	c.start(t)
	return c
}

func (c *cluster) start(t *testing.T) {
	t.Helper()
	e2e.Restart(t, c.nodes, c.nodes...)
}

func (c *cluster) skipUnlessPatched(t *testing.T) {
	t.Helper()
	if c.nodes[0].Metric(t, "cartwheel_storage_unpatched") != 0 {
		t.Skip("this test needs the Badger patches; make e2e runs it with the patches")
	}
}

// stop shuts the nodes down, which moves their recent writes into a new table.
func (c *cluster) stop(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes {
		n.Signal(syscall.SIGTERM)
	}
	for _, n := range c.nodes {
		if code := n.Wait(t, e2e.ShortTimeout); code != 0 {
			t.Fatalf("%s has exited with code %d", n.Name, code)
		}
	}
}

func (c *cluster) kill() {
	for _, n := range c.nodes {
		n.Kill()
	}
}

func (c *cluster) onAllDisks(t *testing.T, action func(*testdisk.Disk, testing.TB)) {
	t.Helper()
	for _, disk := range c.disks {
		action(disk, t)
	}
}

func (c *cluster) setSpeed(t *testing.T, speed testdisk.Speed) {
	t.Helper()
	for _, disk := range c.disks {
		disk.SetSpeed(t, speed)
	}
}

// evict removes all files from the page cache, including the indexes of mapped tables.
func (c *cluster) evict(t *testing.T) {
	t.Helper()
	for i, n := range c.nodes {
		if n.Running() {
			c.disks[i].Evict(t, n.Pid())
		} else {
			c.disks[i].Evict(t)
		}
	}
}

// startScrub starts a scrub on every node.
func (c *cluster) startScrub(t *testing.T) {
	t.Helper()
	c.await(t, "a scrub starts", func() error { return c.run(t, "scrub", "--now") })
}

// run runs a client command, and returns its output as an error if the command fails.
func (c *cluster) run(t *testing.T, args ...string) error {
	command := e2e.Command{Args: append(args, "--endpoint", "http://"+c.nodes[0].HTTP)}
	if p, code := lab.Run(t, e2e.ShortTimeout, command); code != 0 {
		return errors.New(p.Stdout.String() + p.Stderr.String())
	}
	return nil
}

func (c *cluster) scrubStatus(t *testing.T) []client.MemberScrub {
	t.Helper()
	var status client.Scrub
	c.nodes[0].GetJSON(t, "/cluster/scrub", &status)
	if len(status.Members) != clusterSize {
		t.Fatalf("the scrub's status has the members %+v", status.Members)
	}
	return status.Members
}

// await waits for a condition, and fails at once if a node exits.
func (c *cluster) await(t *testing.T, condition string, check func() error) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, condition, func() error {
		for _, n := range c.nodes {
			if !n.Running() {
				t.Fatalf("%s has exited while the test waited for %q", n.Name, condition)
			}
		}
		return check()
	})
}

// expectRecovery checks that the cluster becomes healthy by itself, with every key on every node.
func (c *cluster) expectRecovery(t *testing.T) {
	t.Helper()
	c.awaitWrites(t)
	c.await(t, "the cluster is healthy", func() error { return c.checkHealthy(t) })

	// The replicas are compared first, because a GET would repair them.
	for _, k := range c.keys {
		n := c.nodes[k%clusterSize]
		c.await(t, "all replicas of "+k.String()+" are equal", func() error {
			return n.Explain(t, bucket, k.String()).CheckInSync()
		})
		c.awaitRightResponse(t, func() error { return checkGet(n, k) })
	}
	for _, n := range c.nodes {
		c.awaitRightResponse(t, func() error { return checkList(n, c.keys) })
	}

	c.await(t, "status reports a healthy cluster", func() error { return c.run(t, "status", "--check") })
}

func (c *cluster) checkHealthy(t *testing.T) error {
	for _, n := range c.nodes {
		health := n.ClusterView(t).Verdict
		if n.Metric(t, "cartwheel_data_loss_unacknowledged") > 0 {
			t.Fatalf("%s reports data loss: %+v", n.Name, health)
		}
		if health.State != "well" {
			return fmt.Errorf("%s reports %+v", n.Name, health)
		}
	}
	return e2e.CheckRepaired(t, c.nodes)
}

// expectNothingDiscarded detects a node that has given up intact data, even if the other nodes have
// replaced that data since.
func (c *cluster) expectNothingDiscarded(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes {
		for _, pattern := range []string{"objects/damaged/*", "set-aside/*"} {
			if files := findFiles(t, n, pattern); len(files) > 0 {
				t.Errorf("%s has quarantined %v", n.Name, files)
			}
		}
		for _, metric := range []string{"cartwheel_storage_corrupt_records_total", "cartwheel_scrub_damage_total"} {
			if count := n.Metric(t, metric); count > 0 {
				t.Errorf("%s has %s = %v", n.Name, metric, count)
			}
		}
	}
}

// findFiles returns the sorted paths that match a pattern in a node's data directory.
func findFiles(t *testing.T, n *e2e.Node, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(n.Dir, pattern))
	must(t, err)
	return paths
}

func findTables(t *testing.T, n *e2e.Node) []string { return findFiles(t, n, "objects/*.sst") }

func fileSize(t *testing.T, path string) int64 {
	t.Helper()
	info, err := os.Stat(path)
	must(t, err)
	return info.Size()
}
