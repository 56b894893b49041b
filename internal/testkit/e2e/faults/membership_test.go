package faults

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/longtest"
)

// TestMembershipChanges runs a membershipScenario on a small cluster without network faults.
func TestMembershipChanges(t *testing.T) {
	t.Parallel() // The test mostly waits.
	nodes := lab.StartCluster(t, 3)
	dir := t.TempDir()
	for _, name := range []string{"n4", "n5"} {
		nodes = append(nodes, lab.NewNode(t, name, filepath.Join(dir, name), "--join", nodes[0].Peer))
	}
	membershipScenario{lab: lab, nodes: nodes, keys: 3000, checkDuration: 20 * time.Second, forceRemove: true}.run(t)
}

// membershipScenario runs a series of membership changes while clients read and write. The third
// node loses its disk and is replaced by a new node with the same name. Two more nodes join, and
// then two nodes leave.
//
// Reads must never miss an acknowledged write, deleted keys must not be resurrected, and no
// misplaced records may remain at the end.
type membershipScenario struct {
	lab   *e2e.Lab    // the lab in which clients and commands run
	nodes []*e2e.Node // The last two nodes have not been started.
	// keys is the number of keys that are written once and then only read. "cartwheel check" uses
	// the same number of keys, plus its hot keys.
	keys int
	// checkDuration is how long "cartwheel check" runs. It should roughly equal the duration of the
	// changes.
	checkDuration time.Duration
	// forceRemove makes the operator remove the lost node, so that the cluster does not wait for
	// it.
	forceRemove bool
	// injectPartitions partitions the network for a while and then heals it. It may be nil.
	injectPartitions func()
}

func (c membershipScenario) run(t *testing.T) {
	first, joining := c.nodes[:len(c.nodes)-2], c.nodes[len(c.nodes)-2:]
	lost, leaving := first[2], []*e2e.Node{first[1], joining[0]}
	remaining := slices.DeleteFunc(slices.Clone(c.nodes), func(n *e2e.Node) bool { return slices.Contains(leaving, n) })
	writeSmallKeys(t, first, 0, c.keys)
	deleted := c.writeKeysToDelete(t, first[0])

	const hotKeys, workloads = 10, 5
	history := filepath.Join(t.TempDir(), "history.ndjson")
	checker := c.lab.Start(t, e2e.Command{Args: []string{"check", "--keep", "--for", c.checkDuration.String(), "--clients", "8", "--rate", "20",
		"--keys", strconv.Itoa((hotKeys + c.keys) / workloads), "--hot-keys", strconv.Itoa(hotKeys / workloads),
		"--endpoint", "http://" + first[0].HTTP + ",http://" + lost.HTTP, "--history", history}})
	e2e.Eventually(t, e2e.ShortTimeout, "the load starts", func() error { _, err := os.Stat(history); return err })
	readInterval := 5 * time.Millisecond
	if longtest.Enabled() {
		readInterval = time.Millisecond
	}
	stopReads := readSmallKeys(t, []*e2e.Node{first[0], joining[1]}, c.keys, readInterval, "?r=2", "?r=quorum")
	lost.Kill()
	if err := os.RemoveAll(lost.Dir); err != nil {
		t.Fatal(err)
	}
	for _, o := range deleted { // The lost node misses these deletes.
		expectResponse(t, o, first[0], http.MethodDelete, "", expectResponse(t, o, first[0], http.MethodGet, "", "", wantFound).Context(), wantStored)
	}
	start := time.Now()
	if c.forceRemove {
		c.runCommand(t, first[0], "cluster", "remove", lost.Name, "--yes")
	}
	lost.Start(t, "--expect", "1", "--join", first[0].Peer, "--replace", lost.Name)
	for _, n := range joining {
		n.Start(t)
	}
	c.awaitStableRing(t, c.nodes)
	growTime := time.Since(start)

	names := leaving[0].Name + "," + leaving[1].Name
	c.runCommand(t, first[0], "cluster", "commit", "--leave", names, "--yes")
	c.awaitStableRing(t, remaining)
	for _, n := range leaving {
		if code := n.Wait(t, e2e.ShortTimeout); code != 0 {
			t.Errorf("%s has left with exit code %d", n.Name, code)
		}
	}
	shrinkTime := time.Since(start) - growTime

	if code := checker.Wait(t, e2e.LongTimeout); code != 0 {
		t.Errorf("check: exit code %d", code)
	}
	t.Logf("check for %v of %v:\n%s", c.checkDuration, (growTime + shrinkTime).Round(time.Second), checker.Stdout.String())
	t.Attr("members_change", fmt.Sprintf("%d nodes and one replaced after %v, %d after another %v; %s",
		len(c.nodes), growTime.Round(time.Second), len(remaining), shrinkTime.Round(time.Second), stopReads()))
	for _, n := range remaining {
		for _, o := range deleted {
			expectResponse(t, o, n, http.MethodGet, "?r=2", "", expectedResponse{status: http.StatusNotFound})
		}
	}
	e2e.ExpectReplicasInSync(t, first[0], smallBucket, c.keys, strconv.Itoa)
}

// writeKeysToDelete writes 100 keys to all replicas and returns them.
func (c membershipScenario) writeKeysToDelete(t *testing.T, n *e2e.Node) (all []e2e.Object) {
	t.Helper()
	for i := range 100 {
		o := e2e.Object{Bucket: "deleted", Key: strconv.Itoa(i), Client: c.lab.HTTP}
		expectResponse(t, o, n, http.MethodPut, "?w=all", "", wantStored)
		all = append(all, o)
	}
	return all
}

// awaitStableRing first injects the partitions, if any. It then waits until every member has a ring
// of the expected size with no change in progress, and until the cluster is healthy.
func (c membershipScenario) awaitStableRing(t *testing.T, members []*e2e.Node) {
	t.Helper()
	if c.injectPartitions != nil {
		c.injectPartitions()
	}
	for _, n := range members {
		n.AwaitReady(t)
	}
	for _, n := range members {
		e2e.Eventually(t, e2e.LongTimeout, fmt.Sprintf("%s has a stable ring of %d members", n.Name, len(members)), func() error {
			v := n.ClusterView(t)
			if len(v.Members) != len(members) || !v.Settled {
				return errors.New(c.runCommand(t, members[0], "cluster", "status"))
			}
			return nil
		})
	}
	c.runCommand(t, members[0], "status", "--check", "--watch") // In particular, this waits until no misplaced records remain.
}

// runCommand runs a command against node n and returns its standard output. The command must
// succeed.
func (c membershipScenario) runCommand(t *testing.T, n *e2e.Node, args ...string) string {
	t.Helper()
	p, code := c.lab.Run(t, e2e.LongTimeout, e2e.Command{Args: append(args, "--endpoint", "http://"+n.HTTP)})
	if code != 0 {
		t.Fatalf("%s: exit code %d: %s%s", strings.Join(args, " "), code, p.Stdout.String(), p.Stderr.String())
	}
	return p.Stdout.String()
}
