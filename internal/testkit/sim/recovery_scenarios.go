package sim

import (
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cartwheel/ring"
)

// scenario is a failure together with the operator's response to it. It starts with a converged
// cluster that has between minSize and maxSize members. weight is its relative probability.
type scenario[T any] struct {
	name             string
	weight           int
	minSize, maxSize int
	run              func(*T)
}

var scenarios = []scenario[recovery]{
	{"growth", 2, 1, recoveryMachines - 2, func(r *recovery) { r.keepSnapshot(); r.growCluster() }},
	{"rollback of one member", 4, 1, recoveryMachines - 2, (*recovery).rollBackOneMember},
	{"rollback and restore", 2, 1, 3, (*recovery).rollBackAndRestore},
	{"restore of an old backup", 2, 1, recoveryMachines, (*recovery).restoreOldBackup},
	{"bucket drop", 1, 1, recoveryMachines, (*recovery).dropBucket},
	{"dead members", 6, 2, recoveryMachines, (*recovery).removeDeadMembers},
	{"corrupt disks", 3, 1, recoveryMachines, (*recovery).corruptDisks},
	{"lost metadata file", 3, 1, recoveryMachines, (*recovery).loseMetadata},
	{"properties change while a member is down", 1, 3, recoveryMachines, (*recovery).missPropertyChange},
	{"member leaves while another is down", 2, 3, recoveryMachines, (*recovery).leaveWhileDown},
	{"full disks", 3, 1, recoveryMachines, (*recovery).fillDisks},
	{"joining node dies", 1, 1, recoveryMachines - 1, (*recovery).killJoiningNode},
}

// ordinaryScenarios names the scenarios that do not involve linearizable keys, or always exempt them.
var ordinaryScenarios = []string{"rollback and restore", "bucket drop", "properties change while a member is down"}

// mayHaveSoleReplica reports whether a single member can hold the only replica of an acknowledged
// write.
func (r *recovery) mayHaveSoleReplica() bool {
	return len(r.c.activeMachines()) == 1 || r.c.plan.nval == 1
}

// exemptIfMajority exempts the linearizable keys if the machines, which are about to lose their
// data, can be a majority of a key's owners.
func (r *recovery) exemptIfMajority(victims []int) {
	if r.mayBeMajority(len(victims)) {
		r.c.registers.exempt(exemptMajorityLost)
	}
}

func (r *recovery) mayBeMajority(members int) bool {
	return 2*members > min(r.c.plan.nval, len(r.c.activeMachines()))
}

// randomVictims is like randomMembers, for members that will lose their data. With the workload
// Linearizable, they are seldom a majority.
func (r *recovery) randomVictims(count int) []int {
	if r.c.plan.workload == Linearizable && r.mayBeMajority(count) && r.rng.IntN(6) > 0 {
		count = 1
	}
	return r.randomMembers(count)
}

// randomMembers returns the indices of up to count different active machines, in random order.
func (r *recovery) randomMembers(count int) []int {
	members := r.c.activeMachines()
	r.rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return members[:min(count, len(members))]
}

// freeMachines returns the indices of the machines that are not part of the cluster.
func (r *recovery) freeMachines() (free []int) {
	for i := range r.c.machines {
		if r.c.intentOf(i) == intentAbsent {
			free = append(free, i)
		}
	}
	return free
}

// growCluster adds one or two members while the clients run, and waits for the rebalancing.
func (r *recovery) growCluster() {
	r.runClientsDuring(func() {
		for _, i := range r.freeMachines()[:1+r.rng.IntN(2)] {
			r.c.joinNode(i, "")
		}
		r.c.finishMembershipChanges()
	})
}

// crashMember cuts the power of machine i, and returns the UUID of its node.
func (r *recovery) crashMember(i int) (uuid string) {
	n, _ := r.c.runningNode(i)
	r.c.crashNode(nil, i, false, r.rng) // crashNode needs a History only with durability=os
	return n.Self().UUID
}

// removeDeadMembers is the scenario in which one or two isolated members acknowledge writes and
// then die. The operator removes or replaces them. If the data-loss guard refuses, the operator
// either brings them back or uses --force.
func (r *recovery) removeDeadMembers() {
	victims := r.randomVictims(min(1+r.rng.IntN(3), 2, len(r.c.activeMachines())-1))
	// Prefer two members of the same zone. They may share no partition, but can still acknowledge a
	// write as owner and fallback node.
	if zones := r.c.plan.zones; zones > 0 && len(victims) == 2 {
		if mate := slices.IndexFunc(r.c.activeMachines(), func(i int) bool { return i != victims[0] && i%zones == victims[0]%zones }); mate >= 0 {
			victims[1] = r.c.activeMachines()[mate]
		}
	}
	// In a cluster of two, the survivor may have no vote, and then only --force works.
	mustPass := len(victims) == 1 && !r.mayHaveSoleReplica() && len(r.c.activeMachines()) > 2
	r.c.isolateMachines(victims...)
	r.runClientsFor(time.Duration(1+r.rng.IntN(8)) * time.Second)
	r.mirrors.recordLoss()
	var uuids, dirs []string
	for _, i := range victims {
		uuids = append(uuids, r.crashMember(i))
		dirs = append(dirs, r.c.machines[i].dir)
	}
	r.c.net.HealAll()
	survivor, replace := r.runningMember(), r.rng.IntN(2) == 0
	r.log("machines %v are dead (will be replaced: %v)", victims, replace)
	dropped := func() bool {
		n, _ := r.c.runningNode(survivor)
		return !slices.ContainsFunc(n.View().Ring.Members(), func(m ring.Member) bool { return !m.Dead && slices.Contains(uuids, m.UUID) })
	}
	r.runClientsDuring(func() {
		for _, i := range victims {
			if replace {
				r.c.joinNode(i, r.c.machines[i].name)
			}
		}
		for limit := time.Now().Add(45 * time.Second); !dropped() && time.Now().Before(limit); time.Sleep(time.Second) {
			if !replace && r.requestRemoval(survivor, uuids, false) == http.StatusConflict {
				break
			}
		}
	})
	switch {
	case dropped():
	case mustPass:
		r.c.t.Errorf("a single dead member could not be removed without --force: %s", r.c.changeStatus(survivor))
	case r.rng.IntN(2) == 0:
		r.log("the operator brings the members back")
		r.stopReplacements(victims)
		for at, i := range victims {
			r.c.restartWithDir(i, dirs[at])
		}
		return
	default:
		r.forced, r.mayReportLoss = true, true
		r.exemptIfMajority(victims)
		r.c.waitFor("the forced removal", func() bool { r.requestRemoval(survivor, uuids, true); return dropped() })
	}
	for _, i := range victims {
		if !replace {
			r.c.machines[i].setIntent(intentAbsent)
		}
	}
	if replace && r.rng.IntN(3) == 0 {
		r.loseReplacement(victims[0], survivor)
	}
}

// stopReplacements cancels the replacements on these machines, as docs/operate/data-loss.md
// describes. It waits until the members have forgotten the join requests. Otherwise they could
// still grant a request, and remove the member that is about to return.
func (r *recovery) stopReplacements(machines []int) {
	for _, i := range machines {
		r.c.stopNode(i)
	}
	for _, i := range r.c.activeMachines() {
		if !slices.Contains(machines, i) {
			r.c.waitFor("an empty list of waiting nodes", func() bool { return strings.Contains(r.c.changeStatus(i), `"waiting":[]`) })
		}
	}
}

// requestRemoval asks the given machine to force-remove the members with these UUIDs, and returns
// the HTTP status. force overrides the data-loss guard.
func (r *recovery) requestRemoval(via int, uuids []string, force bool) int {
	body, err := json.Marshal(map[string]any{"remove": uuids, "force": force})
	if err != nil {
		r.c.t.Error(err)
	}
	status, _ := r.c.sendRequest(via, "POST", "/cluster/change", string(body))
	r.log("remove %v (force: %v): status %d", uuids, force, status)
	return status
}

// restartWithDir starts machine i again on a data directory that it used before.
func (c *Cluster) restartWithDir(i int, dir string) {
	m := c.machines[i]
	m.mu.Lock()
	m.dir, m.joining, m.replaces = dir, false, ""
	m.mu.Unlock()
	c.startNode(i)
}

// loseReplacement waits until the ring of survivor shows that the replacement on machine i has
// started. If that node is still receiving data, loseReplacement crashes it and starts another
// replacement with an empty directory.
func (r *recovery) loseReplacement(i, survivor int) {
	n, _ := r.c.runningNode(survivor)
	started := func() bool { now := n.View().Ring; return now.Stage() != ring.StageNone || now.Settled() }
	if r.c.waitFor("the replacement to start copying", started) && n.View().Ring.Stage() == ring.StageCopying {
		r.log("the replacement on machine %d loses its directory", i)
		r.crashMember(i)
		r.c.joinNode(i, r.c.machines[i].name)
	}
}

// corruptDisks is the scenario that corrupts the tables of one or two members, just after they have
// accepted writes in isolation.
func (r *recovery) corruptDisks() {
	if r.rng.IntN(2) == 0 {
		r.mustBackUp()
	}
	victims := r.randomVictims(1 + r.rng.IntN(2))
	r.mayReportLoss = r.mayHaveSoleReplica() || len(victims) > 1
	r.c.isolateMachines(victims...)
	r.runClientsFor(2 * time.Second)
	r.exemptIfMajority(victims)
	for _, i := range victims {
		r.c.stopNode(i)
		if err := corruptTables(r.c.machines[i].dir); err != nil {
			r.c.t.Errorf("corrupt the tables: %v", err)
		}
		r.mirrors.recordLoss()
	}
	r.c.net.HealAll()
	r.runClientsDuring(func() {
		for _, i := range victims {
			r.c.startNode(i)
			time.Sleep(time.Duration(r.rng.IntN(4000)) * time.Millisecond)
		}
	})
}

// corruptTables flips a bit in the index of every table of a stopped node.
func corruptTables(dir string) error {
	tables, err := filepath.Glob(filepath.Join(dir, objectsDir, "*.sst"))
	for _, path := range tables {
		data, readErr := os.ReadFile(path)
		if err = errors.Join(err, readErr); readErr == nil {
			data[len(data)-40] ^= 1
			err = errors.Join(err, os.WriteFile(path, data, 0o600))
		}
	}
	return err
}

// loseMetadata is the scenario that deletes one metadata file of a member, or replaces it with an
// older version. It then restores an old backup, because a node that has forgotten its reap epochs
// would resurrect keys.
func (r *recovery) loseMetadata() {
	old := r.keepSnapshot()
	r.mustBackUp()
	r.runClientsFor(2 * time.Second)
	r.expireAndReap(old.machine)
	// Keep props.json in a single-node cluster, because no other member could supply the bucket
	// properties that the clients rely on.
	files := []string{"reaped.json", "reaped.json", "ring.json", "store.json", "unsure.json", "data-loss.json",
		"ballot.json", "roster.json", "trees", "props.json"}
	if len(r.c.activeMachines()) == 1 {
		files = files[:len(files)-1]
	}
	name, older := files[r.rng.IntN(len(files))], r.rng.IntN(2) == 0
	r.log("%s of machine %d is lost (replaced by an older version: %v)", name, old.machine, older)
	r.mayReportLoss = r.mayHaveSoleReplica() && (name == "store.json" || name == "data-loss.json")
	r.c.stopNode(old.machine)
	r.mirrors.recordLoss()
	path := filepath.Join(r.c.machines[old.machine].dir, name)
	err := os.Remove(path)
	if data, missing := os.ReadFile(filepath.Join(old.dir, name)); older && missing == nil {
		err = os.WriteFile(path, data, 0o600)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.c.t.Errorf("delete or replace %s: %v", name, err)
	}
	r.runClientsDuring(func() { r.c.startNode(old.machine); time.Sleep(2 * time.Second) })
	if _, ok := r.waitForConvergence(); ok && len(r.backups) > 0 {
		r.restoreBackup(r.backups[len(r.backups)-1], false)
	}
}

// missPropertyChange is the scenario that gives a new bucket a TTL while a member is down. The
// first write through that member after its restart must get the TTL.
func (r *recovery) missPropertyChange() {
	i, bucket := r.runningMember(), r.newName("bucket")
	r.c.stopNode(i)
	r.c.waitFor("a member to save the TTL of "+bucket, func() bool {
		err := r.c.setProps(r.runningMember(), bucket, map[string]any{"ttl": "1h"})
		return err == nil || errors.Is(err, errPropsUnconfirmed)
	})
	r.c.startNode(i)
	status, response := 0, ""
	for limit := time.Now().Add(waitTimeout); status != http.StatusNoContent && time.Now().Before(limit); time.Sleep(5 * time.Millisecond) {
		status, response = r.c.sendRequest(i, "PUT", "/buckets/"+bucket+"/keys/k?w=1", "{}")
	}
	if !strings.Contains(response, "expires=") {
		r.c.t.Errorf("the first write through the member that was down does not expire: %s", response)
	}
}

// leaveWhileDown is the scenario in which one member is down while another member leaves and its
// data moves to the new owners.
func (r *recovery) leaveWhileDown() {
	some := r.randomMembers(3)
	leaving, down, via := some[0], some[1], some[2]
	r.c.requestChange(via, "/cluster/change/pause", "")
	r.c.machines[leaving].setIntent(intentMaybeLeaving)
	if r.c.requestChange(via, "/cluster/change", `{"leave":["`+r.c.machines[leaving].name+`"]}`) == changeAccepted {
		r.c.machines[leaving].setIntent(intentLeaving)
	}
	r.crashMember(down)
	r.runClientsFor(12 * time.Second)
	r.c.startNode(down)
	r.runClientsDuring(func() { r.c.requestChange(via, "/cluster/change/resume", ""); r.c.finishMembershipChanges() })
}

// killJoiningNode is the scenario in which a new node dies permanently at a random stage of its
// join. The ring must settle without help from an operator.
func (r *recovery) killJoiningNode() {
	n, _ := r.c.runningNode(r.runningMember())
	i, stage := r.freeMachines()[0], []ring.Stage{ring.StageNone, ring.StageCopying, ring.StageSwitching}[r.rng.IntN(3)]
	r.runClientsDuring(func() {
		r.c.joinNode(i, "")
		if r.c.waitFor("the join to reach the chosen stage", func() bool { now := n.View().Ring; return !now.Settled() && now.Stage() == stage }) {
			r.crashMember(i)
			r.c.machines[i].setIntent(intentAbsent)
			r.c.finishMembershipChanges()
		}
	})
}
