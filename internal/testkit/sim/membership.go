package sim

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/node"
	"cartwheel/ring"
)

// intent says whether the operators want a machine to be in the cluster.
type intent int

const (
	intentAbsent       intent = iota // it has no node, or its node is expected to exit
	intentMember                     // its node is a member, or is joining
	intentLeaving                    // the cluster has accepted the request to remove its node
	intentMaybeLeaving               // the removal was requested, but the outcome is unknown
)

// intentOf returns whether the operators want machine i to be in the cluster.
func (c *Cluster) intentOf(i int) intent {
	m := c.machines[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.intent
}

// activeMachines returns the indices of the machines that should have a running node, including
// those whose node is currently down.
func (c *Cluster) activeMachines() (all []int) {
	for i := range c.machines {
		if c.intentOf(i) != intentAbsent {
			all = append(all, i)
		}
	}
	return all
}

// stableMembers returns the indices of the machines whose node is running, is a full member, and
// has not been asked to leave. It also clears their joining flags.
func (c *Cluster) stableMembers() (all []int) {
	for i, m := range c.machines {
		n, _ := c.runningNode(i)
		if c.intentOf(i) != intentMember || n == nil || n.View() == nil {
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

// joinNode starts a new node with an empty data directory on machine i, whose previous node must be
// gone permanently. If replace is set, the new node replaces the member with that name.
func (c *Cluster) joinNode(i int, replace string) {
	m := c.machines[i]
	m.mu.Lock()
	m.intent, m.joining, m.joinsExisting, m.replaces = intentMember, true, true, replace
	m.dir = filepath.Join(c.dataRoot, fmt.Sprintf("%s-new%d", m.name, m.incarnation))
	m.mu.Unlock()
	c.startNode(i)
}

// markRetired records that a node will never run again, so the final ring must not contain its
// UUID.
func (c *Cluster) markRetired(n *node.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.retired[n.Self().UUID] = true
}

// queueForceRemoval records that an operator must force-remove a dead node at the end of the round.
func (c *Cluster) queueForceRemoval(n *node.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.toForceRemove = append(c.toForceRemove, n.Self().UUID)
}

// handleExit is called when a node's Run returns. If the node exited by itself because it has left,
// was removed or was refused, handleExit marks the machine as down and the node as retired. It
// fails the test if the node was a full member and no operator had requested its removal.
func (c *Cluster) handleExit(m *machine, n *node.Node, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	refused := errors.Is(err, membership.ErrRemoved) || errors.Is(err, membership.ErrNameTaken) ||
		errors.Is(err, membership.ErrJoinRefused)

	if m.node != n || err != nil && !refused {
		// The simulation has stopped the node, or stopNode will report the error.
		return
	}
	c.log.Warn("node exited by itself", "machine", m.name, "uuid", n.Self().UUID, "err", err)
	c.markRetired(n)
	m.incarnation++
	m.node, m.rejected = nil, true
	switch {
	case m.intent != intentMember:
		m.intent = intentAbsent
	case !m.joining:
		c.t.Errorf("%s was removed although no operator requested it: %v", m.name, err)
	}
}

// finishMembershipChanges acts as the operator until all nodes have the same settled ring with
// exactly the intended members. It fails the test after a timeout, or if a member remains whose
// removal was accepted. It then marks all active machines as full members. It returns false if the
// test has failed.
func (c *Cluster) finishMembershipChanges() bool {
	if !c.awaitSettledRing() {
		return false
	}

	// A request with an unknown outcome may have left a proposal, which the leader completes later.
	isUncertain := func(i int) bool { return c.intentOf(i) == intentMaybeLeaving }
	if slices.ContainsFunc(c.activeMachines(), isUncertain) {
		time.Sleep(proposalDelay)
		if !c.awaitSettledRing() {
			return false
		}
	}

	for _, i := range c.activeMachines() {
		m := c.machines[i]
		m.mu.Lock()
		mayBeCancelled := c.cancellations.hasSeenOne.Load() && !m.forceRemoved
		if m.intent == intentLeaving && !mayBeCancelled {
			c.t.Errorf("%s is still a member although its removal was accepted", m.name)
		}
		m.intent, m.joining = intentMember, false
		m.mu.Unlock()
	}
	return !c.t.Failed()
}

// proposalDelay is how long a healed cluster may take to complete an interrupted proposal.
const proposalDelay = 15 * time.Second

func (c *Cluster) awaitSettledRing() bool {
	return c.waitForWithin(5*waitTimeout, "the ring to settle", func() string {
		c.retryOperatorTasks()
		return c.checkRingSettled()
	})
}

// retryOperatorTasks starts a new node on each machine whose join was refused, and force-removes
// the dead nodes that queueForceRemoval has recorded.
func (c *Cluster) retryOperatorTasks() {
	for _, i := range c.activeMachines() {
		if !c.wasRejected(i) {
			continue
		}
		replace := ""
		if c.anyRingHasMember(func(m ring.Member) bool { return m.Name == c.machines[i].name }) {
			replace = c.machines[i].name
		}
		c.joinNode(i, replace)
	}
	c.mu.Lock()
	lost := c.toForceRemove
	c.mu.Unlock()
	for _, uuid := range lost {
		if c.anyRingHasMember(func(m ring.Member) bool { return m.UUID == uuid && !m.Dead }) {
			c.removeDeadMember(uuid)
		}
	}
}

// removeDeadMember requests the force-removal of a member whose disk is gone. If the cluster
// refuses and some bucket may have an n_val of 1, it repeats the request with --force. Otherwise
// the data-loss guard has no reason to refuse, because no other member has lost data in this round.
func (c *Cluster) removeDeadMember(uuid string) {
	// The first machine may run a new node with the dead member's name, which has no ring yet.
	active := c.activeMachines()
	via := active[max(0, slices.IndexFunc(active, func(i int) bool { return c.ringOf(i) != nil }))]
	if c.requestChange(via, "/cluster/change", `{"remove":["`+uuid+`"]}`) == changeRefused && c.plan.newBuckets {
		c.requestChange(via, "/cluster/change", `{"remove":["`+uuid+`"],"force":true}`)
	}
}

// setIntent records whether the operators want the machine to be in the cluster.
func (m *machine) setIntent(p intent) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.intent = p
}

// wasRejected reports whether the last node on machine i exited because the cluster refused or
// removed it.
func (c *Cluster) wasRejected(i int) bool {
	m := c.machines[i]
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.rejected
}

// anyRingHasMember reports whether the ring of any running node has a member for which match
// returns true.
func (c *Cluster) anyRingHasMember(match func(ring.Member) bool) bool {
	for _, i := range c.activeMachines() {
		if r := c.ringOf(i); r != nil && slices.ContainsFunc(r.Members(), match) {
			return true
		}
	}
	return false
}

// checkRingSettled returns "" if all nodes have the same settled ring, whose members are exactly
// the running nodes. Otherwise it describes the first difference.
func (c *Cluster) checkRingSettled() string {
	var first *ring.Ring
	var uuids []string
	for i, m := range c.machines {
		n, _ := c.runningNode(i)
		switch {
		case c.intentOf(i) == intentAbsent && n == nil:
			continue
		case c.intentOf(i) == intentAbsent:
			return m.name + " was removed but is still running"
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
			return fmt.Sprintf("%s has ring %d (stage %q; members %s), and the first node has ring %d; change status: %s",
				m.name, r.Version(), r.Stage(), describeMembers(r), first.Version(),
				c.changeStatus(i))
		}
		uuids = append(uuids, n.Self().UUID)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range first.Members() {
		if !slices.Contains(uuids, m.UUID) || c.retired[m.UUID] {
			return fmt.Sprintf("%s (%s) is still a member although its node is gone", m.Name, m.UUID)
		}
	}
	if len(first.Members()) != len(uuids) {
		return fmt.Sprintf("%d nodes are running, but the members are %s", len(uuids), describeMembers(first))
	}
	return ""
}

// describeMembers returns the names and states of a ring's members, for messages.
func describeMembers(r *ring.Ring) string {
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

// logRingChanges logs each new ring version when the first node has it, until ctx is canceled.
func (c *Cluster) logRingChanges(ctx context.Context, logf func(format string, args ...any)) {
	for last := uint64(1); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		for i, m := range c.machines {
			r := c.ringOf(i)
			if r == nil || r.Version() <= last {
				continue
			}
			last = r.Version()
			c.rings.record(r)
			logf("%s has ring %d (stage %q; %v; members %s)", m.name, last, r.Stage(), r.Replication(), describeMembers(r))
		}
	}
}

// changeStatus returns machine i's response to GET /cluster/change, which describes the current
// membership change, or the text of the error.
func (c *Cluster) changeStatus(i int) string {
	m := c.machines[i]
	m.operatorSem <- struct{}{} // see requestChange
	defer func() { <-m.operatorSem }()
	return c.send(i, http.MethodGet, "/cluster/change", "", nil).Body
}

// changeResult is the outcome of a request for a membership change, as the operator sees it.
type changeResult int

const (
	changeUnknown changeResult = iota
	changeAccepted
	changeRefused
)

func (r changeResult) String() string {
	return [...]string{changeUnknown: "outcome unknown", changeAccepted: "accepted", changeRefused: "refused"}[r]
}

// requestChange posts an operator's request for a membership change to machine i. It fails the test
// if the response has an unexpected status.
func (c *Cluster) requestChange(i int, path, body string) changeResult {
	// Send one request at a time to each node. The node holds a mutex while it asks its peers for
	// their disk usage, and the bubble's clock cannot advance while a second request is blocked on
	// that mutex.
	m := c.machines[i]
	m.operatorSem <- struct{}{}
	defer func() { <-m.operatorSem }()
	resp := c.sendWithin(40*time.Second, i, http.MethodPost, path, body, jsonHeader)
	switch resp.Status {
	case http.StatusAccepted, http.StatusNoContent:
		return changeAccepted
	case http.StatusBadRequest, http.StatusConflict:
		return changeRefused
	case 0, http.StatusServiceUnavailable:
		return changeUnknown
	}
	c.t.Errorf("POST %s %s at %s: unexpected response %v", path, body, m.name, resp)
	return changeUnknown
}
