package sim

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"cartwheel/ring"
)

// A split history is a recovery history with two fixed scenarios: a mistaken split, and restores across a change of N.
// Its seeds are splitSeedOffset modulo splitSeedStep, which selects no other kind.
const (
	splitSeedStep   = 15
	splitSeedOffset = 14
)

func isSplitSeed(seed uint64, workload Workload) bool {
	return workload == Mixed && seed >= firstReapingSeed && seed%splitSeedStep == splitSeedOffset
}

// runSplitScenario runs one of the two scenarios. Every member must have all keys at the time of the split, so four
// members raise N before the split, and three members lower N after the split.
func (r *recovery) runSplitScenario(isFirst bool) {
	if isFirst == (r.c.plan.nodes == 3) {
		r.out.Faults["mistaken split"]++
		r.splitByMistake()
	} else {
		r.out.Faults["restore across a change of N"]++
		r.restoreAcrossChangeOfN(map[int]int{3: 2, 4: 4}[r.c.plan.nodes])
	}
}

// A probe is a key that starts with the value "old". The side that the operator keeps, and the other side, may then each
// write their name to the key or delete it.
type probe struct {
	ring.Key
	methods map[string]string // PUT or DELETE, by the name of the value
}

const probeSetType = "probesets"

func (p probe) path() string {
	return strings.TrimPrefix("/types/"+p.Type, "/types/"+ring.DefaultType) + "/buckets/" + p.Bucket + "/keys/" + p.Key.Key
}

// request returns the arguments of sendRequest that read, write or delete the probe.
func (p probe) request(method, value string) (_, path, body string) {
	path, body = "/v1"+p.path(), `"@`+value+`@"`
	switch {
	case p.Type == probeSetType && method == http.MethodPut:
		return http.MethodPost, strings.Replace(path, "/keys/", "/datatypes/", 1), `{"add":` + body + `}`
	case p.Type == probeSetType && method == http.MethodGet:
		return method, strings.Replace(path, "/keys/", "/datatypes/", 1), ""
	case method != http.MethodPut:
		body = ""
	}
	return method, path, body
}

// newProbes writes ordinary keys, sets and linearizable keys for each pair of later requests, in a new bucket.
func (r *recovery) newProbes() (probes []probe) {
	r.c.createBucketType(probeSetType, `{"props":{"datatype":"set"}}`)
	bucket, methods := r.newName("probes"), []string{"", http.MethodPut, http.MethodDelete}
	for _, typ := range []string{ring.DefaultType, probeSetType, ring.BuiltInConsistentType} {
		for i := range 10 {
			p := probe{ring.Key{Type: typ, Bucket: bucket, Key: fmt.Sprint("k", i)}, map[string]string{"other": http.MethodPut}}
			if i < 9 { // The last key exists only on the other side.
				p.methods = map[string]string{"old": http.MethodPut, "kept": methods[i/3], "other": methods[i%3]}
			}
			probes = append(probes, p)
		}
	}
	r.writeProbes(probes, "old", r.runningMember())
	r.waitForConvergence()
	return probes
}

// writeProbes sends the requests that belong to the name of a value.
func (r *recovery) writeProbes(probes []probe, value string, via int) {
	for _, p := range probes {
		if method, path, body := p.request(p.methods[value], value); method != "" {
			if status, text := r.c.sendRequest(via, method, path, body); status != http.StatusNoContent {
				r.c.t.Errorf("%s %s: %s", method, path, text)
			}
		}
	}
}

// restoreAndCheck restores a backup, and checks the probes. values names the requests that the cluster or the backup has seen.
func (r *recovery) restoreAndCheck(dir string, probes []probe, values ...string) {
	listed := r.restoreBackup(dir, false)
	for _, p := range probes {
		method, path, _ := p.request(http.MethodGet, "")
		status, text := r.c.sendRequest(r.runningMember(), method, path, "")
		has := func(value string) bool { return strings.Contains(text, "@"+value+"@") }
		did := func(value, method string) bool { return slices.Contains(values, value) && p.methods[value] == method }
		replaces := func(value string) bool {
			return did(value, http.MethodDelete) || did(value, http.MethodPut) && p.Type != probeSetType
		}
		for problem, isFound := range map[string]bool{
			"cannot be read":                     status == 0 || status >= http.StatusInternalServerError,
			"has lost the kept side's value":     did("kept", http.MethodPut) && !has("kept"),
			"has lost its first value":           did("old", http.MethodPut) && !replaces("kept") && !replaces("other") && !has("old"),
			"has a resurrected value":            replaces("kept") && has("old"),
			"lacks a write, but was not listed":  did("other", http.MethodPut) && !has("other") && listed[p.path()] == "",
			"is linearizable, but was overruled": p.Type == ring.BuiltInConsistentType && did("old", http.MethodPut) && !replaces("kept") && !has("old"),
		} {
			if isFound {
				r.c.t.Errorf("after the restore, %s %s (requests: %v; listed as %q): %s", p.path(), problem, p.methods, listed[p.path()], text)
			}
		}
	}
}

// removeSide makes the members of side force-remove the other members, and waits until their ring has settled.
func (r *recovery) removeSide(side []int, uuids []string) bool {
	return r.c.waitFor("the forced removal", func() bool { return r.requestRemoval(side[0], uuids, true) == http.StatusAccepted }) &&
		r.c.waitFor("the ring of one side to settle", func() bool {
			return !slices.ContainsFunc(side, func(i int) bool {
				n, _ := r.c.runningNode(i)
				return !n.View().Ring.Settled() || len(n.View().Ring.Members()) != len(side) || n.Ready() != nil || !n.Whole()
			})
		})
}

// splitByMistake is the scenario in which one or both sides of a network partition force-remove the other side. The
// operator repairs the cluster as docs/operate/data-centres.md describes. The usual clients use the side that is kept.
func (r *recovery) splitByMistake() {
	probes, members := r.newProbes(), r.randomMembers(recoveryMachines)
	r.mustBackUp()
	var uuids []string
	for _, i := range members {
		n, _ := r.c.runningNode(i)
		uuids = append(uuids, n.Self().UUID)
	}
	size := 1 + r.rng.IntN(len(members)-1)
	kept, other := members[:size], members[size:]
	isMutual := len(kept) <= len(other) || r.rng.IntN(2) == 0
	r.log("the machines %v are cut off from %v (mutual removal: %v)", other, kept, isMutual)
	r.mirrors.recordLoss()
	for _, i := range other {
		r.c.machines[i].setIntent(intentAbsent)
	}
	r.c.isolateMachines(other...)
	if !r.removeSide(other, uuids[:size]) || isMutual && !r.removeSide(kept, uuids[size:]) {
		return
	}
	typedClients := r.typedClients
	r.typedClients = nil // They would use both sides.
	r.runClientsFor(2 * time.Second)
	r.typedClients = typedClients
	for _, side := range r.rng.Perm(2) {
		via := []int{kept[0], other[0]}[side]
		if r.writeProbes(probes, []string{"kept", "other"}[side], via); r.rng.IntN(4) > 0 {
			r.expireAndReap(via)
		}
	}
	r.c.net.HealAll()
	time.Sleep(time.Duration(r.rng.IntN(15)) * time.Second) // The kept side may or may not learn of its removal.

	j, dir := r.newBackupJob(other[0]), r.c.dataRoot+"/"+r.newName("backup")
	if err := j.Backup(context.Background(), dir, ""); err != nil {
		r.c.t.Errorf("back up the other side: %v", err)
	}
	for _, i := range other {
		r.c.stopNode(i)
	}
	if r.c.t.Failed() || !isMutual && !r.removeSide(kept, uuids[size:]) {
		return
	}
	r.runClientsDuring(func() {
		r.restoreAndCheck(r.backups[len(r.backups)-1], probes, "old", "kept") // from before the split
		r.restoreAndCheck(dir, probes, "old", "kept", "other")
		for _, i := range other {
			r.c.joinNode(i, "")
		}
		r.c.finishMembershipChanges()
	})
}

// changeN gives the cluster another N, and waits for the end of the change.
func (r *recovery) changeN(n int) {
	r.c.waitFor("the change of N to be accepted", func() bool {
		return r.c.requestChange(r.runningMember(), "/cluster/change", fmt.Sprintf(`{"n":%d,"force":true}`, n)) == changeAccepted
	})
	r.c.finishMembershipChanges()
}

// restoreAcrossChangeOfN is the scenario that restores a backup from before a change of N into the same cluster. It then restores
// that backup or a later one into a new cluster with the latest N, where all keys must be writable and have N replicas.
func (r *recovery) restoreAcrossChangeOfN(n int) {
	probes, values := r.newProbes(), []string{"old"}
	r.setProps(probes[0].Bucket, map[string]any{"w": 3})
	time.Sleep(time.Second) // The property reaches all members.
	r.mustBackUp()
	r.setProps(probes[0].Bucket, map[string]any{"w": "quorum"})
	r.mirrors.recordLoss() // A feed's cursor may not survive the change.
	if r.runClientsDuring(func() { r.changeN(n) }); r.c.t.Failed() {
		return
	}
	r.writeProbes(probes, "kept", r.runningMember())
	r.expireAndReap(r.runningMember())
	r.runClientsDuring(func() { r.restoreAndCheck(r.backups[len(r.backups)-1], probes, "old", "kept") })
	if r.rng.IntN(3) == 0 {
		r.mustBackUp()
		values = append(values, "kept")
	}

	p := plan{seed: r.c.plan.seed, workload: Ordinary, nodes: n}
	spare := &recovery{c: newCluster(r.c.t, p, r.rng, r.c.log.With("cluster", "new")), rng: r.rng, log: r.log}
	defer spare.c.stopAllNodes()
	spare.changeN(n)
	spare.restoreAndCheck(r.backups[len(r.backups)-1], probes, values...)
	for _, p := range probes {
		method, path, body := p.request(http.MethodPut, "new")
		if status, text := spare.c.sendRequest(0, method, path, body); status != http.StatusNoContent || !strings.Contains(text, fmt.Sprintf(" n=%d ", n)) {
			r.c.t.Errorf("the new cluster has N=%d, but %s %s returned %s", n, method, path, text)
		}
	}
}
