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

// episode is a mishap together with what an operator does about it. It starts with a converged cluster
// that has between least and most members.
type episode struct {
	name        string
	weight      int
	least, most int
	play        func(*recovery)
}

var episodes = []episode{
	{"growth", 2, 1, recoveryMachines - 2, func(r *recovery) { r.keepSnapshot(); r.grow() }},
	{"old directory", 4, 1, recoveryMachines - 2, (*recovery).oldDirectory},
	{"rollback and restore", 2, 1, 3, (*recovery).rollBackAndRestore},
	{"restore of an old backup", 2, 1, recoveryMachines, (*recovery).restoreOldBackup},
	{"bucket drop", 1, 1, recoveryMachines, (*recovery).dropBucket},
	{"dead members", 6, 2, recoveryMachines, (*recovery).deadMembers},
	{"corrupt disks", 3, 1, recoveryMachines, (*recovery).corruptDisks},
	{"lost metadata file", 3, 1, recoveryMachines, (*recovery).loseMetadata},
	{"properties change while a member is down", 1, 2, recoveryMachines, (*recovery).missProperties},
	{"member leaves while another is down", 2, 3, recoveryMachines, (*recovery).leaveWhileDown},
	{"full disks", 3, 1, recoveryMachines, (*recovery).fullDisks},
	{"joiner dies", 1, 1, recoveryMachines - 1, (*recovery).joinerDies},
}

// hasOnlyCopies reports whether a single member can have the only copy of an acknowledged write.
func (r *recovery) hasOnlyCopies() bool { return len(r.c.up()) == 1 || r.c.plan.nval == 1 }

// someMembers returns up to count different members.
func (r *recovery) someMembers(count int) []int {
	members := r.c.up()
	r.rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return members[:min(count, len(members))]
}

func (r *recovery) freeMachines() (free []int) {
	for i := range r.c.machines {
		if r.c.wanted(i) == away {
			free = append(free, i)
		}
	}
	return free
}

// isolate cuts the links between these machines and all others. Clients still reach both sides.
func (r *recovery) isolate(machines ...int) {
	var inside, outside []string
	for i, m := range r.c.machines {
		if slices.Contains(machines, i) {
			inside = append(inside, m.host)
		} else {
			outside = append(outside, m.host)
		}
	}
	r.c.net.Partition(inside, outside)
}

// grow adds one or two members.
func (r *recovery) grow() {
	r.during(func() {
		for _, i := range r.freeMachines()[:1+r.rng.IntN(2)] {
			r.c.join(i, "")
		}
		r.c.finish()
	})
}

// kill cuts the power of a machine, and returns the uuid of its node.
func (r *recovery) kill(i int) (uuid string) {
	n, _ := r.c.running(i)
	r.c.crash(nil, i, false, r.rng) // the history is needed only with durability os
	return n.Self().UUID
}

// deadMembers lets one or two members acknowledge writes on their own, and then die. The operator
// removes or replaces them. If the guard refuses, the operator either brings them back or uses --force.
func (r *recovery) deadMembers() {
	victims := r.someMembers(min(1+r.rng.IntN(3), 2, len(r.c.up())-1))
	// Members of one zone may share no partition, and can still acknowledge a write as owner and fallback.
	if zones := r.c.plan.zones; zones > 0 && len(victims) == 2 {
		if mate := slices.IndexFunc(r.c.up(), func(i int) bool { return i != victims[0] && i%zones == victims[0]%zones }); mate >= 0 {
			victims[1] = r.c.up()[mate]
		}
	}
	// With two members, the one that stays may have no vote, and then only --force works.
	mustPass := len(victims) == 1 && !r.hasOnlyCopies() && len(r.c.up()) > 2
	r.isolate(victims...)
	r.work(time.Duration(1+r.rng.IntN(8)) * time.Second)
	var uuids, dirs []string
	for _, i := range victims {
		uuids = append(uuids, r.kill(i))
		dirs = append(dirs, r.c.machines[i].dir)
	}
	r.c.net.HealAll()
	survivor, replace := r.runningMember(), r.rng.IntN(2) == 0
	r.log("machines %v are dead, and are to be replaced: %v", victims, replace)
	dropped := func() bool {
		n, _ := r.c.running(survivor)
		return !slices.ContainsFunc(n.View().Ring.Members(), func(m ring.Member) bool { return !m.Dead && slices.Contains(uuids, m.UUID) })
	}
	r.during(func() {
		for _, i := range victims {
			if replace {
				r.c.join(i, r.c.machines[i].name)
			}
		}
		for limit := time.Now().Add(45 * time.Second); !dropped() && time.Now().Before(limit); time.Sleep(time.Second) {
			if !replace && r.remove(survivor, uuids, false) == http.StatusConflict {
				break
			}
		}
	})
	switch {
	case dropped():
	case mustPass:
		r.c.t.Errorf("one dead member was not dropped without --force: %s", r.c.waits(survivor))
	case r.rng.IntN(2) == 0:
		r.log("the operator brings the members back")
		r.stopReplacements(victims)
		for at, i := range victims {
			r.c.revive(i, dirs[at])
		}
		return
	default:
		r.forced, r.mayReport = true, true
		r.c.await("the forced removal", func() bool { r.remove(survivor, uuids, true); return dropped() })
	}
	for _, i := range victims {
		if !replace {
			r.c.machines[i].want(away)
		}
	}
	if replace && r.rng.IntN(3) == 0 {
		r.loseReplacement(victims[0], survivor)
	}
}

// stopReplacements calls off the replacements on these machines as docs/operate/data-loss.md describes. As long as the members
// remember a request to join, they may still grant it and drop the member that is about to return.
func (r *recovery) stopReplacements(machines []int) {
	for _, i := range machines {
		r.c.halt(i)
	}
	for _, i := range r.c.up() {
		if !slices.Contains(machines, i) {
			r.c.await("an empty list of waiting nodes", func() bool { return strings.Contains(r.c.waits(i), `"waiting":[]`) })
		}
	}
}

func (r *recovery) remove(at int, uuids []string, force bool) int {
	body, err := json.Marshal(map[string]any{"remove": uuids, "force": force})
	if err != nil {
		r.c.t.Error(err)
	}
	status, _ := r.c.request(at, "POST", "/cluster/change", string(body))
	r.log("remove %v, force: %v: status %d", uuids, force, status)
	return status
}

// revive starts a machine again on a directory that it had before.
func (c *Cluster) revive(i int, dir string) {
	m := c.machines[i]
	m.mu.Lock()
	m.dir, m.joining, m.replace = dir, false, ""
	m.mu.Unlock()
	c.start(i)
}

// loseReplacement lets a replacement lose its directory while it copies, and starts it again.
func (r *recovery) loseReplacement(i, survivor int) {
	n, _ := r.c.running(survivor)
	started := func() bool { now := n.View().Ring; return now.Stage() != ring.StageNone || now.Settled() }
	if r.c.await("the copying", started) && n.View().Ring.Stage() == ring.StageCopying {
		r.log("the replacement on machine %d loses its directory", i)
		r.kill(i)
		r.c.join(i, r.c.machines[i].name)
	}
}

// corruptDisks destroys the tables of one or two members, which have just taken writes on their own.
func (r *recovery) corruptDisks() {
	if r.rng.IntN(2) == 0 {
		r.mustBackUp()
	}
	victims := r.someMembers(1 + r.rng.IntN(2))
	r.mayReport = r.hasOnlyCopies() || len(victims) > 1
	r.isolate(victims...)
	r.work(2 * time.Second)
	for _, i := range victims {
		r.c.halt(i)
		if err := corruptTables(r.c.machines[i].dir); err != nil {
			r.c.t.Errorf("corrupt the tables: %v", err)
		}
	}
	r.c.net.HealAll()
	r.during(func() {
		for _, i := range victims {
			r.c.start(i)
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

// loseMetadata deletes one metadata file of a member, or replaces it by an older version. An old backup
// is restored afterwards, since a node that has forgotten its reap numbers would resurrect keys.
func (r *recovery) loseMetadata() {
	old := r.keepSnapshot()
	r.mustBackUp()
	r.work(2 * time.Second)
	r.expireAndReap(old.machine)
	// In a cluster of one, no member could supply the bucket properties that the clients rely on.
	files := []string{"reaped.json", "reaped.json", "ring.json", "store.json", "unsure.json", "data-loss.json", "ballot.json", "roster.json", "trees", "props.json"}
	if len(r.c.up()) == 1 {
		files = files[:len(files)-1]
	}
	name, older := files[r.rng.IntN(len(files))], r.rng.IntN(2) == 0
	r.log("%s of machine %d is lost, and an older one is put back: %v", name, old.machine, older)
	r.mayReport = r.hasOnlyCopies() && (name == "store.json" || name == "data-loss.json")
	r.c.halt(old.machine)
	path := filepath.Join(r.c.machines[old.machine].dir, name)
	err := os.Remove(path)
	if data, missing := os.ReadFile(filepath.Join(old.dir, name)); older && missing == nil {
		err = os.WriteFile(path, data, 0o600)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		r.c.t.Errorf("lose %s: %v", name, err)
	}
	r.during(func() { r.c.start(old.machine); time.Sleep(2 * time.Second) })
	if _, ok := r.converge(); ok && len(r.backups) > 0 {
		r.restore(r.backups[len(r.backups)-1], false)
	}
}

// missProperties gives a new bucket a ttl while a member is down. The first write through that member
// has to expire.
func (r *recovery) missProperties() {
	i, bucket := r.runningMember(), r.newName("bucket")
	r.c.halt(i)
	r.setProps(bucket, map[string]any{"ttl": "1h"})
	r.c.start(i)
	status, response := 0, ""
	for limit := time.Now().Add(patience); status != http.StatusNoContent && time.Now().Before(limit); time.Sleep(5 * time.Millisecond) {
		status, response = r.c.request(i, "PUT", "/buckets/"+bucket+"/keys/k?w=1", "{}")
	}
	if !strings.Contains(response, "expires=") {
		r.c.t.Errorf("the first write through the member that was down does not expire: %s", response)
	}
}

// leaveWhileDown takes a member down while the next owners copy for a member that leaves.
func (r *recovery) leaveWhileDown() {
	some := r.someMembers(3)
	leaving, down, at := some[0], some[1], some[2]
	r.c.order(at, "/cluster/change/pause", "")
	r.c.machines[leaving].want(doubted)
	if r.c.order(at, "/cluster/change", `{"leave":["`+r.c.machines[leaving].name+`"]}`) == begun {
		r.c.machines[leaving].want(going)
	}
	r.kill(down)
	r.work(12 * time.Second)
	r.c.start(down)
	r.during(func() { r.c.order(at, "/cluster/change/resume", ""); r.c.finish() })
}

// joinerDies lets a new member die for good at some point of its join. No operator steps in.
func (r *recovery) joinerDies() {
	n, _ := r.c.running(r.runningMember())
	i, stage := r.freeMachines()[0], []ring.Stage{ring.StageNone, ring.StageCopying, ring.StageSwitching}[r.rng.IntN(3)]
	r.during(func() {
		r.c.join(i, "")
		if r.c.await("the stage", func() bool { now := n.View().Ring; return !now.Settled() && now.Stage() == stage }) {
			r.kill(i)
			r.c.machines[i].want(away)
			r.c.finish()
		}
	})
}
