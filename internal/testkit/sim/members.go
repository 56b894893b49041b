package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/node"
	"cartwheel/ring"
)

// part is what operators want of a machine.
type part int

const (
	away    part = iota // it has no node, or one that is to end of itself
	member              // it is one, or is to become one
	going               // the members have decided that it goes
	doubted             // an operator has asked for that, and does not know the answer
)

// wanted returns what operators want of machine i.
func (c *Cluster) wanted(i int) part {
	m := c.machines[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.part
}

// up returns the machines that are to run.
func (c *Cluster) up() (all []int) {
	for i := range c.machines {
		if c.wanted(i) != away {
			all = append(all, i)
		}
	}
	return all
}

// settled returns the machines that are members, and that nobody wants to go.
func (c *Cluster) settled() (all []int) {
	for i, m := range c.machines {
		n, _ := c.running(i)
		if c.wanted(i) != member || n == nil || n.View() == nil {
			continue
		}
		r := n.View().Ring
		if at, ok := r.Index(n.Self().UUID); ok && r.Members()[at].Status == ring.StatusMember {
			m.mu.Lock()
			m.joining = false
			m.mu.Unlock()
			all = append(all, i)
		}
	}
	return all
}

// join starts a node with an empty disk on machine i, whose last node is gone for ever. It takes the place of the member
// replace, if that is set.
func (c *Cluster) join(i int, replace string) {
	m := c.machines[i]
	m.mu.Lock()
	m.part, m.joining, m.joins, m.replace = member, true, true, replace
	m.dir = filepath.Join(c.disks, fmt.Sprintf("%s-new%d", m.name, m.life))
	m.mu.Unlock()
	c.start(i)
}

// bury notes that a node is gone for ever. Whoever has its uuid later is a ghost.
func (c *Cluster) bury(n *node.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.buried[n.Self().UUID] = true
}

// forget notes that a node is gone for ever, and that an operator has to give it up.
func (c *Cluster) forget(n *node.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lost = append(c.lost, n.Self().UUID)
}

// ended notes that a node has ended of itself: the others have removed it, or do not take it.
func (c *Cluster) ended(m *machine, n *node.Node, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	refused := errors.Is(err, membership.ErrRemoved) || errors.Is(err, membership.ErrNameTaken) ||
		errors.Is(err, membership.ErrJoinRefused)
	if m.node != n || err != nil && !refused {
		return // it was stopped, or whoever stops it tells why it ended
	}
	c.log.Warn("ended of itself", "machine", m.name, "uuid", n.Self().UUID, "err", err)
	c.bury(n)
	m.life++
	m.node, m.refused = nil, true
	switch {
	case m.part != member:
		m.part = away
	case !m.joining:
		c.t.Errorf("%s was removed although no operator requested it: %v", m.name, err)
	}
}

// finish does what operators do until the members are those that they want, and all members have the same ring.
func (c *Cluster) finish() bool {
	why := ""
	if !c.within(5*patience, "one settled ring", func() bool {
		c.insist()
		why = c.unsettled()
		return why == ""
	}) {
		c.t.Error(why)
		return false
	}
	for _, i := range c.up() {
		m := c.machines[i]
		m.mu.Lock()
		if m.part == going {
			c.t.Errorf("%s is a member, and it was decided that it goes", m.name)
		}
		m.part, m.joining = member, false
		m.mu.Unlock()
	}
	return !c.t.Failed()
}

// insist starts newcomers anew that were turned away, and has members given up whose disks are gone.
func (c *Cluster) insist() {
	for _, i := range c.up() {
		if !c.turnedAway(i) {
			continue
		}
		replace := ""
		if c.knows(func(m ring.Member) bool { return m.Name == c.machines[i].name }) {
			replace = c.machines[i].name
		}
		c.join(i, replace)
	}
	c.mu.Lock()
	lost := c.lost
	c.mu.Unlock()
	for _, uuid := range lost {
		if c.knows(func(m ring.Member) bool { return m.UUID == uuid && !m.Dead }) {
			c.removeLost(uuid)
		}
	}
}

// removeLost removes a member whose disk is gone. The guard may refuse only if some bucket has an n_val of
// 1, since no other member has lost data in this round. Then the operator uses --force.
func (c *Cluster) removeLost(uuid string) {
	if c.order(c.up()[0], "/cluster/change", `{"remove":["`+uuid+`"]}`) == refused && c.plan.tenants {
		c.order(c.up()[0], "/cluster/change", `{"remove":["`+uuid+`"],"force":true}`)
	}
}

// want notes what operators want of a machine from now on.
func (m *machine) want(p part) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.part = p
}

// turnedAway reports whether the members do not take the node that was started last on machine i.
func (c *Cluster) turnedAway(i int) bool {
	m := c.machines[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.refused
}

// knows reports whether the ring of any node has such a member.
func (c *Cluster) knows(such func(ring.Member) bool) bool {
	for _, i := range c.up() {
		if n, _ := c.running(i); n != nil && n.View() != nil && slices.ContainsFunc(n.View().Ring.Members(), such) {
			return true
		}
	}
	return false
}

// unsettled returns what keeps the members from being settled, "" if nothing.
func (c *Cluster) unsettled() string {
	var first *ring.Ring
	var uuids []string
	for i, m := range c.machines {
		n, _ := c.running(i)
		switch {
		case c.wanted(i) == away && n == nil:
			continue
		case c.wanted(i) == away:
			return m.name + " was removed and still runs"
		case n == nil:
			return m.name + " is down"
		case n.View() == nil:
			return fmt.Sprintf("%s has no ring: %v", m.name, n.Ready())
		}
		r := n.View().Ring
		if first == nil {
			first = r
		}
		if !r.Settled() || r.Version() != first.Version() {
			return fmt.Sprintf("%s has ring %d, %s, of %s, another has %d; %s", m.name, r.Version(), r.Stage(), told(r), first.Version(),
				c.waits(i))
		}
		uuids = append(uuids, n.Self().UUID)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range first.Members() {
		if !slices.Contains(uuids, m.UUID) || c.buried[m.UUID] {
			return fmt.Sprintf("%s (%s) is a member: its node is gone", m.Name, m.UUID)
		}
	}
	if len(first.Members()) != len(uuids) {
		return fmt.Sprintf("%d nodes run, and the members are %s", len(uuids), told(first))
	}
	return ""
}

// told names the members of a ring.
func told(r *ring.Ring) string {
	var names []string
	for _, m := range r.Members() {
		name := m.Name
		if m.Status != ring.StatusMember {
			name += " " + string(m.Status)
		}
		if m.Dead {
			name += " dead"
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// tellRings notes each ring when a node has it first.
func (c *Cluster) tellRings(ctx context.Context, note func(format string, args ...any)) {
	for last := uint64(1); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		for i, m := range c.machines {
			n, _ := c.running(i)
			if n == nil || n.View() == nil || n.View().Ring.Version() <= last {
				continue
			}
			r := n.View().Ring
			last = r.Version()
			note("%s has ring %d, %s: %s", m.name, last, r.Stage(), told(r))
		}
	}
}

// waits returns what machine i says of the open change.
func (c *Cluster) waits(i int) string {
	m := c.machines[i]
	m.desk <- struct{}{} // as in order
	defer func() { <-m.desk }()
	resp, err := c.http.Get("http://" + m.host + ":80/cluster/change")
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return fmt.Sprint(string(text), err)
}

// verdict is what an operator knows of what was asked for.
type verdict int

const (
	unknown verdict = iota
	begun
	refused
)

// order has an operator ask machine i for a change of the members.
func (c *Cluster) order(i int, path, body string) verdict {
	// One after the other: a node holds a lock while it asks the others how full they are, and the clock of the bubble stands
	// still while a second request waits for a lock.
	m := c.machines[i]
	m.desk <- struct{}{}
	defer func() { <-m.desk }()
	operator := *c.http
	operator.Timeout = 40 * time.Second
	resp, err := operator.Post("http://"+m.host+":80"+path, "application/json", strings.NewReader(body))
	if err != nil {
		return unknown
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusAccepted, http.StatusNoContent:
		return begun
	case http.StatusBadRequest, http.StatusConflict:
		return refused
	case http.StatusServiceUnavailable:
		return unknown
	}
	c.t.Errorf("%s %s at %s is answered %s", path, body, m.name, resp.Status)
	return unknown
}
