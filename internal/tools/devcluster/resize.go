package devcluster

import (
	"errors"
	"fmt"
	"net"
	"net/http"

	"cartwheel/internal/tools/chaos/control"
)

// maxNodes is the number of port slots, which limits the number of nodes including removed ones.
const maxNodes = 99

// addOrRemoveNode executes the operations "add" and "remove". For "add", it starts a node in the
// next port slot that joins the running nodes, and applies the network's delays to it. For
// "remove", it only marks a process as leaving. The nodes themselves change the membership. The
// caller must hold opSem.
func (c *cluster) addOrRemoveNode(operation string, r control.Request) error {
	if operation == "remove" {
		return c.markLeaving(r)
	}
	if r != (control.Request{Weight: r.Weight}) || r.Weight < 0 || r.Weight > 100 {
		return rejectf(http.StatusBadRequest, `invalid fields for /chaos/add; use only {"weight"}, with a value from 1 to 100`)
	}
	current := c.state()
	if c.retiredSlots+len(current.Nodes) >= maxNodes {
		return rejectf(http.StatusConflict, "cannot add a node, because all %d port ranges have been used, including those of removed nodes", maxNodes)
	}
	m := c.memberAt(c.retiredSlots + len(current.Nodes))
	m.weight = r.Weight
	for _, n := range current.Nodes {
		if n.State == control.Running {
			m.joinAddrs = append(m.joinAddrs, n.Peer)
		}
	}
	if len(m.joinAddrs) == 0 {
		return rejectf(http.StatusConflict, "cannot add %s, because no node is running that it could join", m.name)
	}
	if c.ports != nil {
		if err := c.ports.extend(numberOf(m.name)); err != nil {
			return rejectf(http.StatusConflict, "cannot open a port for %s: %v", m.name, err)
		}
	}
	for _, addr := range []string{m.http, m.peer} {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return rejectf(http.StatusConflict, "cannot open a port for %s: %v", m.name, err)
		}
		l.Close()
	}
	if err := c.startMember(m); err != nil {
		return err
	}
	if !c.emulated {
		return nil
	}
	// The new node waits for its first link settings. It gets them last, so that its first
	// connections have the full delay.
	var errs []error
	for _, link := range c.state().Links {
		if link.To == m.name {
			errs = append(errs, c.syncLinks(link.From))
		}
	}
	return errors.Join(append(errs, c.syncLinks(m.name))...)
}

// markLeaving records that a node is leaving the cluster, so that its exit is not reported as a
// crash.
func (c *cluster) markLeaving(r control.Request) error {
	if r != (control.Request{Node: r.Node}) {
		return rejectf(http.StatusBadRequest, `invalid fields for /chaos/remove; use only {"node"}`)
	}
	if _, err := findNode(c.state(), r.Node); err != nil {
		return err
	}
	_, l := c.memberByName(r.Node)
	c.mu.Lock()
	l.leaving = true
	c.mu.Unlock()
	fmt.Fprintf(c.out, "%s is handing off its data before it leaves\n", r.Node)
	return nil
}
