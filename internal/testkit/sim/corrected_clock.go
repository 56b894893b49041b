package sim

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/nodeparts"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
	"cartwheel/storage"
)

// In a clock history, one clock is hours ahead or behind, and is then corrected. Keys that are first
// written afterwards must behave as if the clock had always been right.

// clockKeys is the number of keys in each check. The nodes take turns to receive their writes.
const clockKeys = 8

// clockRun is a running clock history.
type clockRun struct {
	c      *Cluster
	rng    *rand.Rand
	wrong  int // the machine with the wrong clock
	counts map[string]int
}

// runCorrectedClock runs the clock history of a seed, and returns counts of its faults and checks.
// The clock is ahead in even seeds, and behind in odd seeds.
func runCorrectedClock(t testing.TB, seed uint64) map[string]int {
	rng := rand.New(rand.NewPCG(seed, 80))
	p := plan{nodes: 3 + rng.IntN(2), nval: ring.DefaultN, workload: Ordinary, reaps: true}
	c := newCluster(t, p, rng, slog.New(slog.DiscardHandler))
	defer time.Sleep(time.Minute) // See runFaults.
	defer c.stopAllNodes()

	r := &clockRun{c: c, rng: rng, wrong: rng.IntN(p.nodes), counts: map[string]int{}}
	r.waitUntilInSync()
	r.want(http.StatusNoContent, 0, http.MethodPut, "/v1/buckets/latest/props", `{"allow_mult":false}`)
	r.want(http.StatusNoContent, 0, http.MethodPut, "/v1/buckets/lasting/props", `{"ttl":"1h"}`)
	r.want(http.StatusNoContent, 0, http.MethodPut, "/v1/buckets/brief/props", `{"ttl":"3s"}`)
	r.runWrongPeriod(seed%2 == 0)

	steps := []func(){r.checkDrop, r.checkLastWriteWins, r.checkExpiry, r.checkDeletes, r.restartAnyNode}
	r.writeKeys("kept")
	for _, i := range rng.Perm(len(steps)) {
		steps[i]()
	}

	r.wantKeys(http.StatusOK, "kept")
	r.wantKeys(http.StatusOK, "lasting")
	return r.counts
}

// runWrongPeriod sets the clock wrong, uses the cluster, and corrects the clock.
func (r *clockRun) runWrongPeriod(isAhead bool) {
	r.writeKeys("lasting")

	offset := time.Duration(2+r.rng.IntN(70)) * time.Hour
	if isAhead {
		r.counts["clocks ahead"]++
	} else {
		r.counts["clocks behind"]++
		offset = -offset
	}
	clock := &r.c.machines[r.wrong].clock
	clock.offset.Store(int64(offset))

	if r.rng.IntN(2) == 0 {
		r.counts["starts with the wrong clock"]++
		r.takeDown(r.wrong)
		r.c.startNode(r.wrong)
		r.waitUntilInSync()
	}
	r.writeKeys("wrong")
	time.Sleep(time.Duration(2000+r.rng.IntN(3000)) * time.Millisecond)

	if reaped := r.c.totalStats().Reaped; reaped > 0 {
		r.c.t.Errorf("replicas: a clock that was ahead by %v has deleted %d live replicas", offset, reaped)
	}
	r.deleteKeys("wrong")
	clock.offset.Store(0)
}

// checkDrop checks that a drop deletes the keys from before its cutoff, and no others.
func (r *clockRun) checkDrop() {
	r.writeKeys("dropped")
	time.Sleep(10 * time.Millisecond)
	cutoff := time.Now().UTC().Format(time.RFC3339Nano)
	time.Sleep(10 * time.Millisecond)
	r.writeKeys("spared")

	r.want(http.StatusOK, r.anyMachine(), http.MethodDelete, "/buckets/dropped?confirm=dropped", "")
	r.want(http.StatusOK, r.anyMachine(), http.MethodDelete, "/buckets/spared?confirm=spared&before="+cutoff, "")
	r.wantKeys(http.StatusNotFound, "dropped")
	r.wantKeys(http.StatusOK, "spared")
}

// checkLastWriteWins overwrites keys through a node that has missed their first values, so that
// only the timestamps order the writes. The corrected node makes either the first or the last writes.
func (r *clockRun) checkLastWriteWins() {
	first, last := r.wrong, (r.wrong+1)%len(r.c.machines)
	if r.rng.IntN(4) == 0 {
		first, last = last, first
	}

	r.takeDown(last)
	for i := range clockKeys {
		r.want(http.StatusNoContent, first, http.MethodPut, clockPath("latest", i), `"old"`)
	}

	r.c.startNode(last)
	r.c.waitFor("the restarted node", r.c.allMembersUp)
	for i := range clockKeys {
		r.want(http.StatusNoContent, last, http.MethodPut, clockPath("latest", i), `"new"`)
	}

	r.waitUntilInSync()
	for i, resp := range r.wantKeys(http.StatusOK, "latest") {
		if resp.Body != `"new"` {
			r.c.t.Errorf("last-write-wins: %s has the value %s", clockPath("latest", i), resp.Body)
		}
	}
}

func (r *clockRun) checkExpiry() {
	r.writeKeys("brief")
	r.wantKeys(http.StatusOK, "brief")

	time.Sleep(3 * time.Second)
	r.wantKeys(http.StatusNotFound, "brief")
	r.waitUntilReaped("brief")
}

func (r *clockRun) checkDeletes() {
	r.writeKeys("deleted")
	r.deleteKeys("deleted")
	r.waitUntilReaped("deleted")
	r.wantKeys(http.StatusNotFound, "deleted")
}

func (r *clockRun) restartAnyNode() {
	machine := r.anyMachine()
	r.takeDown(machine)
	r.c.startNode(machine)
	r.waitUntilInSync()
}

// takeDown stops a node gracefully, or cuts its power.
func (r *clockRun) takeDown(machine int) {
	if r.rng.IntN(2) == 0 {
		r.counts["shutdowns"]++
		r.c.stopNode(machine)
		return
	}

	r.counts["power cuts"]++
	r.c.crashNode(newHistory(r.c.plan), machine, true, r.rng)
}

func (r *clockRun) waitUntilInSync() {
	needsRepair := func(machine int) bool {
		n, _ := r.c.runningNode(machine)
		return !n.Whole()
	}
	r.c.waitFor("the nodes to be up and in sync", func() bool {
		return r.c.allMembersUp() && !slices.ContainsFunc(r.c.activeMachines(), needsRepair)
	})
}

// waitUntilReaped waits until no node has a record of the bucket's keys.
func (r *clockRun) waitUntilReaped(bucket string) {
	r.c.retry("the bucket "+bucket+" to be reaped", func() error {
		for machine := range r.c.machines {
			n, _ := r.c.runningNode(machine)
			for i := range clockKeys {
				name := ring.Key{Bucket: bucket, Key: fmt.Sprint(i)}.Name()
				o, err := nodeparts.Of(n).Store.Get(storage.Key{Partition: n.View().Ring.Partition(name), Name: name})
				if err != nil {
					return err
				}
				if !o.Missing() {
					return fmt.Errorf("%s has a record from %v", n.Self().Name, o.LatestTime().Wall())
				}
			}
		}
		return nil
	})
}

func (r *clockRun) anyMachine() int { return r.rng.IntN(len(r.c.machines)) }

func clockPath(bucket string, key int) string { return fmt.Sprintf("/buckets/%s/keys/%d", bucket, key) }

func (r *clockRun) writeKeys(bucket string) {
	for i := range clockKeys {
		via := (r.wrong + i) % len(r.c.machines)
		r.want(http.StatusNoContent, via, http.MethodPut, clockPath(bucket, i), `"v"`)
	}
}

func (r *clockRun) deleteKeys(bucket string) {
	for i := range clockKeys {
		r.want(http.StatusNoContent, r.anyMachine(), http.MethodDelete, clockPath(bucket, i), "")
	}
}

// wantKeys reads the keys of a bucket, and checks their status and their timestamps.
func (r *clockRun) wantKeys(status int, bucket string) (responses []nodetest.Response) {
	for i := range clockKeys {
		resp := r.want(status, r.anyMachine(), http.MethodGet, clockPath(bucket, i), "")
		responses = append(responses, resp)
		r.counts["checked reads"]++
		if resp.Status != http.StatusOK {
			continue
		}

		modified, err := http.ParseTime(resp.Header.Get("Last-Modified"))
		if age := time.Since(modified); err != nil || age < 0 || age > time.Hour {
			r.c.t.Errorf("timestamp: %s has a wrong Last-Modified: %v", clockPath(bucket, i), resp)
		}
	}
	return responses
}

// want sends a request, and fails the test unless the response has the given status.
func (r *clockRun) want(status, via int, method, path, body string) nodetest.Response {
	resp := r.c.send(via, method, path, body, jsonHeader)
	if resp.Status != status {
		r.c.t.Errorf("%s %s at %s: got %v, want the status %d", method, path, r.c.machines[via].name, resp, status)
	}
	return resp
}
