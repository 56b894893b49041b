package faults

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/ring"
)

// coldKeys is the number of keys that no client reads during a change, so that read repair cannot copy them.
const coldKeys = 500

// TestChangeNWithKills takes five loaded nodes from N=3 to 5 to 2, and kills a node in each stage of both changes.
func TestChangeNWithKills(t *testing.T) {
	t.Parallel()
	nodes := lab.StartCluster(t, 5, "--partitions", "16")
	writeSmallKeys(t, nodes, 0, coldKeys)
	stop := new(strictLoad).start(t, nodes)
	for _, n := range []struct{ from, to int }{{3, 5}, {5, 2}} {
		withChecker(t, []*e2e.Node{nodes[0], nodes[4]}, func() {
			for attempt := 1; !changeNWithKills(t, nodes, n.to); attempt++ {
				if attempt == 5 {
					t.Fatal("every attempt has missed a stage")
				}
				awaitCommand(t, nodes[0], "cluster", "commit", "--n", strconv.Itoa(n.from), "--yes")
			}
		})
		expectColdReplicas(t, nodes, n.to)
	}
	stop()
}

// changeNWithKills changes N, and kills and restarts a node while copying, while switching, and at the start of the cleanup. It
// reports whether the rings on the disks of the dead nodes prove that, because a stage can pass before a busy machine sees it.
func changeNWithKills(t *testing.T, nodes []*e2e.Node, n int) (hitAll bool) {
	t.Helper()
	awaitCommand(t, nodes[0], "cluster", "commit", "--n", strconv.Itoa(n), "--yes")
	stages := []ring.Stage{ring.StageCopying, ring.StageSwitching, ring.StageNone}
	hitAll = true
	for i, stage := range stages {
		victim := nodes[i+1]
		// Eventually would poll too rarely for a stage that lasts about a second.
		for deadline := time.Now().Add(e2e.ShortTimeout); ; e2e.Sleep(t.Context(), 10*time.Millisecond) {
			if doc := readRing(t, victim); doc.FinalReplication().N == n && slices.Index(stages, doc.Stage) >= i {
				break
			} else if time.Now().After(deadline) {
				t.Fatalf("the stage %q has not begun: %s", stage, awaitCommand(t, nodes[0], "cluster", "status"))
			}
		}
		victim.Kill()
		died := readRing(t, victim)
		hitAll = hitAll && died.Stage == stage
		t.Logf("N=%d: %s was killed in the stage %q of ring %d", n, victim.Name, died.Stage, died.Version)
		e2e.Sleep(t.Context(), time.Second) // The node misses some writes.
		victim.Start(t)
	}
	return hitAll
}

func readRing(t *testing.T, n *e2e.Node) ring.Document {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(n.Dir, "ring.json"))
	if err != nil {
		t.Fatal(err)
	}
	doc, err := ring.DecodeDocument(data)
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

// awaitCommand repeats a command until it succeeds, and returns its output. A change is refused until the previous change has
// finished and its joiners are known.
func awaitCommand(t *testing.T, n *e2e.Node, args ...string) (out string) {
	t.Helper()
	e2e.Eventually(t, e2e.ShortTimeout, strings.Join(args, " "), func() error {
		p, code := lab.Run(t, e2e.ShortTimeout, e2e.Command{Args: append(args, "--endpoint", n.HTTP)})
		if out = p.Stdout.String(); code != 0 {
			return fmt.Errorf("%s%s", out, p.Stderr.String())
		}
		return nil
	})
	return out
}

// expectColdReplicas waits for a healthy cluster, in which each cold key must have the wanted number of equal replicas.
func expectColdReplicas(t *testing.T, members []*e2e.Node, want int) {
	t.Helper()
	membershipScenario{lab: lab}.awaitStableRing(t, members)
	if owners := members[0].Explain(t, smallBucket, "0").Owners; len(owners) != want {
		t.Fatalf("the owners are %+v, want %d", owners, want)
	}
	e2e.ExpectReplicasInSync(t, members[0], smallBucket, coldKeys, strconv.Itoa)
}

// TestMoveToAnotherZone adds a zone to three loaded nodes that had no zone, and then retires those three nodes.
func TestMoveToAnotherZone(t *testing.T) {
	t.Parallel()
	east := lab.StartCluster(t, 3, "--partitions", "16")
	writeSmallKeys(t, east, 0, coldKeys)
	expectColdReplicas(t, east, 3)
	var west []*e2e.Node
	for _, name := range []string{"n4", "n5", "n6"} {
		n := lab.NewNode(t, name, t.TempDir(), "--zone", "west", "--staged", "--join", east[0].Peer, "--memory", "8%")
		n.Start(t)
		west = append(west, n)
	}
	var load strictLoad
	stop := load.start(t, east)
	withChecker(t, east, func() {
		awaitCommand(t, east[0], "cluster", "commit", "--zone", "n1=east,n2=east,n3=east", "--join", "n4,n5,n6", "--n-per-zone", "3", "--yes")
		watchZones(t, east[0], 6, east, west)
	})
	stop()
	expectColdReplicas(t, slices.Concat(east, west), 6)

	stop = load.start(t, west)
	withChecker(t, west, func() {
		awaitCommand(t, west[0], "cluster", "leave", "--zone", "east", "--yes")
		watchZones(t, west[0], 3, east, west)
	})
	for _, n := range east {
		if code := n.Wait(t, e2e.ShortTimeout); code != 0 {
			t.Errorf("%s has left with exit code %d", n.Name, code)
		}
	}
	expectColdReplicas(t, west, 3)
	stop()
}

// watchZones samples the cold keys until the observer has a stable ring with the given number of members. Whenever a node is
// ready, its zone must store three replicas of the sampled key.
func watchZones(t *testing.T, observer *e2e.Node, members int, zones ...[]*e2e.Node) {
	t.Helper()
	samples, deadline := make([]int, len(zones)), time.Now().Add(e2e.ShortTimeout)
	for i, done := 0, false; !done; i++ {
		doc := readRing(t, observer)
		if done = len(doc.Members) == members && doc.Stage == ring.StageNone && !doc.Invites(); time.Now().After(deadline) {
			t.Fatalf("the change has not finished: %s", awaitCommand(t, observer, "cluster", "status"))
		}
		for z, zone := range zones {
			if sampleZone(t, zone[i%len(zone)], zone, i%coldKeys) {
				samples[z]++
			}
		}
		e2e.Sleep(t.Context(), 20*time.Millisecond)
	}
	if t.Logf("samples by zone: %v", samples); slices.Max(samples) == 0 {
		t.Error("no zone served requests")
	}
}

// sampleZone checks the replicas of a cold key in the zone of n. It returns false if n does not serve requests, or if an owner did not respond.
func sampleZone(t *testing.T, n *e2e.Node, zone []*e2e.Node, key int) bool {
	t.Helper()
	if n.CheckReady() != nil {
		return false
	}
	body, err := lab.Get(fmt.Sprintf("http://%s/cluster/explain?bucket=%s&key=%d", n.HTTP, smallBucket, key))
	if err != nil || n.CheckReady() != nil {
		return false
	}
	var e e2e.Explanation
	if err := json.Unmarshal(body, &e); err != nil {
		t.Fatal(err)
	}
	replicas, responded := 0, true
	for _, o := range e.Owners {
		if !o.Missing && slices.ContainsFunc(zone, func(m *e2e.Node) bool { return m.Name == o.Name }) {
			replicas, responded = replicas+1, responded && o.Error == ""
		}
	}
	if replicas < 3 {
		t.Fatalf("%s is ready, but its zone has %d replicas: %s", n.Name, replicas, body)
	}
	return responded
}
