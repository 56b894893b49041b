package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/quorum"
	"cartwheel/ring"
)

// operations are what operators do with the members, and what happens to those who matter meanwhile.
var operations = []fault{
	{"join", 8, (*nemesis).joinOne, links},
	{"two join", 5, (*nemesis).joinTwo, links},
	{"leave", 12, (*nemesis).leave, links},
	{"two operators", 5, (*nemesis).twoOperators, links},
	{"blind owners", 14, (*nemesis).blindOwners, links},
	{"cancel", 4, (*nemesis).cancel, links},
	{"weight", 4, (*nemesis).weigh, links},
	{"dead for good", 18, (*nemesis).die, disks},
	{"removed alive", 12, (*nemesis).expel, disks},
	{"chief down", 8, (*nemesis).strikeChief, disks},
	{"newcomer down", 8, (*nemesis).strikeNewcomer, disks},
}

// fewest is how many members no operator goes below: two disks have each write then.
const fewest = 2

func (x *nemesis) joinOne() bool { return x.joinSome(1) }
func (x *nemesis) joinTwo() bool { return x.joinSome(2) }

// joinSome starts newcomers on machines that have no node.
func (x *nemesis) joinSome(count int) bool {
	var free []int
	for _, i := range x.rng.Perm(len(x.c.machines)) {
		if n, _ := x.c.running(i); n == nil && x.c.wanted(i) == away && x.claimMachine(i) {
			free = append(free, i)
		}
	}
	for at, i := range free {
		if at < count && len(free) >= count {
			x.log("%s joins", x.c.machines[i].host)
			x.c.join(i, "")
		}
		x.release(i)
	}
	return len(free) >= count
}

// blindOwners has owners change while each machine reaches only the one that looks after changes. That hears from all how far they
// are, and they cannot get the copies that they need. Whoever is asked for a copy all the same shows that nothing is there.
func (x *nemesis) blindOwners() bool {
	chief, ok := x.chief()
	if !ok || x.split() {
		return false
	}
	x.heal()
	change := []func(*nemesis) bool{(*nemesis).joinTwo, (*nemesis).joinOne, (*nemesis).leave, (*nemesis).weigh}
	if begin := x.rng.IntN(len(change)); !slices.ContainsFunc(change[begin:], func(begin func(*nemesis) bool) bool { return begin(x) }) {
		return false
	}
	time.Sleep(50 * time.Millisecond) // a change of owners begins at once, if any node can ask the others
	x.log("all reach %s only", x.c.machines[chief].host)
	for i, a := range x.c.machines {
		for j, b := range x.c.machines {
			if i != chief && j != chief && i != j {
				x.c.net.Cut(a.host, b.host)
			}
		}
	}
	for end := time.Now().Add(8*time.Second + x.seconds(8)); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		x.readAnchors(x.rng.IntN(len(x.c.machines)))
	}
	x.heal()
	return true
}

// visit reads what nobody has written for long: only copying brings that to new owners.
func (x *nemesis) visit(until time.Time) {
	for i := 0; time.Now().Before(until); i++ {
		x.readAnchors(i % len(x.c.machines))
		time.Sleep(time.Second)
	}
}

// readAnchors asks one owner for each anchor. All have them, so whoever answers must.
func (x *nemesis) readAnchors(at int) {
	reader := &session{c: x.c, h: x.h, name: "a visitor", last: map[ring.Key]view{}}
	for _, name := range anchorKeys() {
		reader.readAt(at, anchorOf(name), quorum.Options{N: anchorCopies, R: 1, PR: 1, NotFoundOK: true,
			Timeout: 50 * time.Millisecond})
	}
}

// leave has an operator ask any node that another one leaves.
func (x *nemesis) leave() bool {
	all := x.c.settled()
	if len(all) <= fewest {
		return false
	}
	i, at := all[x.rng.IntN(len(all))], all[x.rng.IntN(len(all))]
	m := x.c.machines[i]
	x.log("%s is to leave, says %s", m.host, x.c.machines[at].host)
	m.want(doubted)
	x.wg.Go(func() {
		before := x.canceled.Load()
		answer := x.c.order(at, "/cluster/change", `{"leave":["`+m.name+`"]}`)
		x.log("%s is to leave: %v", m.host, answer)
		switch {
		case answer == refused:
			m.want(member)
		case answer == begun && x.canceled.Load() == before:
			m.want(going)
		}
	})
	return true
}

// twoOperators has two operators ask for different changes at once.
func (x *nemesis) twoOperators() bool {
	first := x.leave()
	return x.rng.IntN(2) == 0 && x.weigh() || x.leave() || first
}

// weigh gives a member another share of the data.
func (x *nemesis) weigh() bool {
	all := x.c.settled()
	if len(all) == 0 {
		return false
	}
	m, at, weight := x.c.machines[all[x.rng.IntN(len(all))]], all[x.rng.IntN(len(all))], 1+x.rng.IntN(3)
	x.log("%s gets weight %d", m.host, weight)
	x.wg.Go(func() { x.c.order(at, "/cluster/change", fmt.Sprintf(`{"weight":{%q:%d}}`, m.name, weight)) })
	return true
}

// cancel gives the open change up, whatever that is. Those who were to leave by it may stay.
func (x *nemesis) cancel() bool {
	all := x.c.settled()
	if len(all) == 0 {
		return false
	}
	at := all[x.rng.IntN(len(all))]
	x.log("the change is cancelled through %s", x.c.machines[at].host)
	x.wg.Go(func() {
		x.mayStay()
		answer := x.c.order(at, "/cluster/change/cancel", "")
		x.log("the change is cancelled: %v", answer)
		x.mayStay()
	})
	return true
}

// mayStay notes that nobody knows whether those who are to leave do.
func (x *nemesis) mayStay() {
	x.canceled.Add(1)
	for _, m := range x.c.machines {
		m.mu.Lock()
		if m.part == going && !m.expelled {
			m.part = doubted
		}
		m.mu.Unlock()
	}
}

// victim takes a member whose data may be lost. Enough others are left to decide without it, and have what it has.
func (x *nemesis) victim() (i int, ok bool) {
	all := x.c.settled()
	if !x.plan.losses || x.lost || len(all) <= fewest {
		return 0, false
	}
	i = all[x.rng.IntN(len(all))]
	x.lost = x.claim(i)
	return i, x.lost
}

// die lets a machine die with its disk. A new one takes its place under its name, or the others go on without it.
func (x *nemesis) die() bool {
	i, ok := x.victim()
	if !ok {
		return false
	}
	m, rng, down, replaced := x.c.machines[i], x.fork(), x.seconds(8), x.rng.IntN(3) > 0
	x.log("%s dies for good, replaced: %v", m.host, replaced)
	n, _ := x.c.running(i)
	if !replaced {
		m.want(away)
	}
	x.wg.Go(func() {
		defer x.release(i)
		x.c.crash(x.h, i, false, rng)
		x.h.lose(loss{})
		x.c.bury(n)
		// A replacement waits for the operator if a new bucket has an n_val of 1.
		if !replaced || x.plan.tenants {
			x.c.forget(n)
		}
		if !replaced {
			return
		}
		time.Sleep(down)
		x.c.join(i, m.name)
	})
	return true
}

// expel has a member given up that lives, most likely on the other side of a cut.
func (x *nemesis) expel() bool {
	i, ok := x.victim()
	if !ok {
		return false
	}
	m, others := x.c.machines[i], x.others(i)
	at := others[x.rng.IntN(len(others))]
	if x.rng.IntN(3) > 0 {
		x.c.net.Partition([]string{m.host}, x.hosts(others))
	}
	x.log("%s is force-removed while it is running", m.host)
	m.want(doubted)
	x.h.lose(loss{open: true})
	x.wg.Go(func() {
		defer x.release(i)
		answer := x.c.order(at, "/cluster/change", `{"remove":["`+m.name+`"]}`)
		x.log("%s is force-removed while it is running: %v", m.host, answer)
		if answer == begun {
			m.mu.Lock()
			if m.part == doubted {
				m.part, m.expelled = going, true
			}
			m.mu.Unlock()
		}
	})
	return true
}

func (x *nemesis) others(i int) []int {
	return slices.DeleteFunc(x.c.up(), func(j int) bool { return j == i })
}

// strikeChief takes the member down that looks after changes.
func (x *nemesis) strikeChief() bool {
	chief, ok := x.chief()
	switch {
	case !ok:
		return false
	case x.rng.IntN(3) == 0:
		return x.freezeAt(chief)
	}
	return x.bounce(chief, x.rng.IntN(3) > 0)
}

// chief returns the member that looks after changes: the one with the lowest uuid.
func (x *nemesis) chief() (i int, ok bool) {
	all := x.c.settled()
	if len(all) == 0 {
		return 0, false
	}
	uuid := func(i int) string {
		if n, _ := x.c.running(i); n != nil {
			return n.Self().UUID
		}
		return "none"
	}
	return slices.MinFunc(all, func(a, b int) int { return strings.Compare(uuid(a), uuid(b)) }), true
}

// strikeNewcomer takes a machine down that has yet to become a member.
func (x *nemesis) strikeNewcomer() bool {
	x.c.settled()
	for i, m := range x.c.machines {
		m.mu.Lock()
		joining := m.joining && m.part == member
		m.mu.Unlock()
		if joining && x.bounce(i, x.rng.IntN(3) > 0) {
			return true
		}
	}
	return false
}
