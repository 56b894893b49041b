package sim

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/nodeparts"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
	"cartwheel/storage"
)

// In a clock history, one clock is seconds or hours ahead or behind, and is then corrected. During
// and after that period, the cluster must behave as if the clock had always been right.

// clockKeys is the number of keys in each check. The nodes take turns to receive their writes.
const clockKeys = 8

// clockRun is a running clock history.
type clockRun struct {
	c      *Cluster
	rng    *rand.Rand
	wrong  int    // the machine with the wrong clock
	period string // the prefix of the keys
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
	r.writeKeys("lasting")

	r.setClockWrong(seed%2 == 0)
	r.runChecks("wrong")
	r.c.machines[r.wrong].clock.offset.Store(0)
	r.runChecks("corrected")
	return r.counts
}

// setClockWrong steps the clock, and sometimes restarts its node.
func (r *clockRun) setClockWrong(isAhead bool) {
	offset := time.Duration(2+r.rng.IntN(70)) * time.Hour
	if r.rng.IntN(2) == 0 {
		r.counts["small errors"]++
		offset = time.Duration(2+r.rng.IntN(8)) * time.Second
	}
	if isAhead {
		r.counts["clocks ahead"]++
	} else {
		r.counts["clocks behind"]++
		offset = -offset
	}
	r.c.machines[r.wrong].clock.offset.Store(int64(offset))

	if r.rng.IntN(2) == 0 {
		r.counts["starts with the wrong clock"]++
		r.takeDown(r.wrong)
		r.c.startNode(r.wrong)
		r.waitUntilInSync()
	}
}

// runChecks runs all checks in a random order, with keys of their own.
func (r *clockRun) runChecks(period string) {
	r.period = period
	steps := []func(){r.checkDrop, r.checkLastWriteWins, r.checkExpiry, r.checkLocksAndSets, r.checkDeletes, r.restartAnyNode}

	r.writeKeys("kept")
	for _, i := range r.rng.Perm(len(steps)) {
		steps[i]()
	}
	r.wantKeys(http.StatusOK, "kept")

	r.period = ""
	r.wantKeys(http.StatusOK, "lasting")
}

// checkLocksAndSets checks through every node that a lock and a set last for their TTL, and no longer.
func (r *clockRun) checkLocksAndSets() {
	ifAbsent := http.Header{"If-None-Match": {"*"}, "Content-Type": {"application/json"}}
	for creator := range r.c.machines {
		lock := "/v1/types/consistent" + r.path("locks", creator) + "?ttl=3"
		set := fmt.Sprintf("/v1/types/sets/buckets/sets/datatypes/%s%d", r.period, creator)
		wantLock := func(status, via int) {
			if resp := r.c.send(via, http.MethodPut, lock, `"holder"`, ifAbsent); resp.Status != status {
				r.c.t.Errorf("lock: %s at %s: got %v, want the status %d", lock, r.c.machines[via].name, resp, status)
			}
		}

		wantLock(http.StatusNoContent, creator)
		r.want(http.StatusNoContent, creator, http.MethodPost, set+"?ttl=3&w=all", `{"add":"old"}`)

		time.Sleep(2 * time.Second)
		for via := range r.c.machines {
			wantLock(http.StatusPreconditionFailed, via)
			if resp := r.want(http.StatusOK, via, http.MethodPost, set+"?returnbody=true", `{"add":"new"}`); !strings.Contains(resp.Body, "old") {
				r.c.t.Errorf("set: %s has lost its content at %s: %v", set, r.c.machines[via].name, resp)
			}
		}

		time.Sleep(1500 * time.Millisecond)
		wantLock(http.StatusNoContent, r.wrong)
		r.want(http.StatusNotFound, r.wrong, http.MethodGet, set, "")
		r.counts["checked locks"]++
	}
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
// only the timestamps order the writes. The wrong machine makes either the first or the last writes.
func (r *clockRun) checkLastWriteWins() {
	first, last := r.wrong, (r.wrong+1)%len(r.c.machines)
	if r.rng.IntN(4) == 0 {
		first, last = last, first
	}

	r.takeDown(last)
	for i := range clockKeys {
		r.want(http.StatusNoContent, first, http.MethodPut, r.path("latest", i), `"old"`)
	}

	r.c.startNode(last)
	r.c.waitFor("the restarted node", r.c.allMembersUp)
	for i := range clockKeys {
		r.want(http.StatusNoContent, last, http.MethodPut, r.path("latest", i), `"new"`)
	}

	r.waitUntilInSync()
	for i, resp := range r.wantKeys(http.StatusOK, "latest") {
		if resp.Body != `"new"` {
			r.c.t.Errorf("last-write-wins: %s has the value %s", r.path("latest", i), resp.Body)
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
				name := ring.Key{Bucket: bucket, Key: fmt.Sprint(r.period, i)}.Name()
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

func (r *clockRun) path(bucket string, key int) string {
	return fmt.Sprintf("/buckets/%s/keys/%s%d", bucket, r.period, key)
}

func (r *clockRun) writeKeys(bucket string) {
	for i := range clockKeys {
		via := (r.wrong + i) % len(r.c.machines)
		r.want(http.StatusNoContent, via, http.MethodPut, r.path(bucket, i), `"v"`)
	}
}

func (r *clockRun) deleteKeys(bucket string) {
	for i := range clockKeys {
		r.want(http.StatusNoContent, r.anyMachine(), http.MethodDelete, r.path(bucket, i), "")
	}
}

// wantKeys reads the keys of a bucket, and checks their status and their timestamps.
func (r *clockRun) wantKeys(status int, bucket string) (responses []nodetest.Response) {
	for i := range clockKeys {
		resp := r.want(status, r.anyMachine(), http.MethodGet, r.path(bucket, i), "")
		responses = append(responses, resp)
		r.counts["checked reads"]++
		if resp.Status != http.StatusOK {
			continue
		}

		modified, err := http.ParseTime(resp.Header.Get("Last-Modified"))
		if age := time.Since(modified); err != nil || age < 0 || age > time.Hour {
			r.c.t.Errorf("timestamp: %s has a wrong Last-Modified: %v", r.path(bucket, i), resp)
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
