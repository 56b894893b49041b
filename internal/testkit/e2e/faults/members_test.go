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
)

// TestMembersChange: see turnover.
func TestMembersChange(t *testing.T) {
	t.Parallel() // it mostly waits
	nodes := lab.StartCluster(t, 3)
	dir := t.TempDir()
	for _, name := range []string{"n4", "n5"} {
		nodes = append(nodes, lab.NewNode(t, name, filepath.Join(dir, name), "--join", nodes[0].Peer))
	}
	turnover{lab: lab, nodes: nodes, keys: 3000, load: 20 * time.Second, giveUp: true}.run(t)
}

// turnover takes a cluster through what happens to its members, while clients read and write. Its third node dies with its
// disk, and another one takes its place under its name. Two more nodes join, and two others leave. No acknowledged write is
// ever missed, nothing that was deleted comes back, and in the end nobody has what others own.
type turnover struct {
	lab    *e2e.Lab      // as clients see it
	nodes  []*e2e.Node   // the last two have not been started
	keys   int           // that are only read; "cartwheel check" has as many beside its hot ones
	load   time.Duration // by "cartwheel check"; about what the changes take
	giveUp bool          // the operator says that the node is dead, so that nobody waits for a sign of it
	cut    func()        // cuts links for some time, and heals them; nil: none are cut
}

func (c turnover) run(t *testing.T) {
	first, joining := c.nodes[:len(c.nodes)-2], c.nodes[len(c.nodes)-2:]
	lost, leaving := first[2], []*e2e.Node{first[1], joining[0]}
	stay := slices.DeleteFunc(slices.Clone(c.nodes), func(n *e2e.Node) bool { return slices.Contains(leaving, n) })
	writeSmall(t, first, 0, c.keys)
	deleted := c.write(t, first[0])

	const hotKeys, workloads = 10, 5
	history := filepath.Join(t.TempDir(), "history.ndjson")
	load := c.lab.Start(t, e2e.Command{Args: []string{"check", "--keep", "--for", c.load.String(), "--clients", "8", "--rate", "20",
		"--keys", strconv.Itoa((hotKeys + c.keys) / workloads), "--hot-keys", strconv.Itoa(hotKeys / workloads),
		"--endpoint", "http://" + first[0].HTTP + ",http://" + lost.HTTP, "--history", history}})
	e2e.Eventually(t, e2e.ShortTimeout, "the load begins", func() error { _, err := os.Stat(history); return err })
	rest := 5 * time.Millisecond
	if e2e.IsLong() {
		rest = time.Millisecond
	}
	r := startReaders(t, []*e2e.Node{first[0], joining[1]}, c.keys, rest, "?r=2", "?r=quorum")
	lost.Kill()
	if err := os.RemoveAll(lost.Dir); err != nil {
		t.Fatal(err)
	}
	for _, o := range deleted { // the lost one gets no word of it
		check(t, o, first[0], http.MethodDelete, "", check(t, o, first[0], http.MethodGet, "", "", found).Context(), stored)
	}
	began := time.Now()
	if c.giveUp {
		c.command(t, first[0], "cluster", "remove", lost.Name, "--yes")
	}
	lost.Start(t, "--expect", "1", "--join", first[0].Peer, "--replace", lost.Name)
	for _, n := range joining {
		n.Start(t)
	}
	c.settles(t, c.nodes)
	grown := time.Since(began)

	names := leaving[0].Name + "," + leaving[1].Name
	c.command(t, first[0], "cluster", "commit", "--leave", names, "--yes")
	c.settles(t, stay)
	for _, n := range leaving {
		if code := n.Wait(t, e2e.ShortTimeout); code != 0 {
			t.Errorf("%s has left with exit code %d", n.Name, code)
		}
	}
	shrunk := time.Since(began) - grown

	if code := load.Wait(t, e2e.LongTimeout); code != 0 {
		t.Errorf("check: exit code %d", code)
	}
	t.Logf("check for %v of %v:\n%s", c.load, (grown + shrunk).Round(time.Second), load.Stdout.String())
	t.Attr("members_change", fmt.Sprintf("%d nodes and one replaced after %v, %d after another %v; %s",
		len(c.nodes), grown.Round(time.Second), len(stay), shrunk.Round(time.Second), r.finish(t)))
	for _, n := range stay {
		for _, o := range deleted {
			check(t, o, n, http.MethodGet, "?r=2", "", wanted{status: http.StatusNotFound})
		}
	}
	e2e.ExpectReplicasInSync(t, first[0], smallBucket, c.keys, strconv.Itoa)
}

// write writes some keys that are to be deleted.
func (c turnover) write(t *testing.T, n *e2e.Node) (all []e2e.Object) {
	t.Helper()
	for i := range 100 {
		o := e2e.Object{Bucket: "deleted", Key: strconv.Itoa(i), Client: c.lab.HTTP}
		check(t, o, n, http.MethodPut, "?w=all", "", stored)
		all = append(all, o)
	}
	return all
}

// settles waits until every node has a ring of just these members, with which nothing is left to do.
func (c turnover) settles(t *testing.T, members []*e2e.Node) {
	t.Helper()
	if c.cut != nil {
		c.cut()
	}
	for _, n := range members {
		n.AwaitReady(t)
	}
	for _, n := range members {
		e2e.Eventually(t, e2e.LongTimeout, fmt.Sprintf("%s knows a settled ring of %d", n.Name, len(members)), func() error {
			v := n.ClusterView(t)
			if len(v.Members) != len(members) || !v.Settled {
				return errors.New(c.command(t, members[0], "cluster", "status"))
			}
			return nil
		})
	}
	c.command(t, members[0], "status", "--check", "--watch") // no records that others own, above all
}

// command runs a command that has to succeed, and returns what it prints.
func (c turnover) command(t *testing.T, n *e2e.Node, args ...string) string {
	t.Helper()
	p, code := c.lab.Run(t, e2e.LongTimeout, e2e.Command{Args: append(args, "--endpoint", "http://"+n.HTTP)})
	if code != 0 {
		t.Fatalf("%s: exit code %d: %s%s", strings.Join(args, " "), code, p.Stdout.String(), p.Stderr.String())
	}
	return p.Stdout.String()
}
