package devcluster

import (
	"errors"
	"fmt"
	"net"
	"net/http"

	"cartwheel/internal/tools/chaos/control"
)

// mostNodes is how many nodes have ports of their own, those that are gone included.
const mostNodes = 99

// resize starts a new node, or notes that a node will end by itself: the members decide who is one.
func (c *cluster) resize(operation string, r control.Request) error {
	if operation == "remove" {
		return c.letGo(r)
	}
	if r != (control.Request{Weight: r.Weight}) || r.Weight < 0 || r.Weight > 100 {
		return refuse(http.StatusBadRequest, `invalid fields for /chaos/add; use only {"weight"}, with a value from 1 to 100`)
	}
	now := c.state()
	if c.gone+len(now.Nodes) >= mostNodes {
		return refuse(http.StatusConflict, "cannot add a node, because all %d port ranges have been used, including those of removed nodes", mostNodes)
	}
	m := c.place(c.gone + len(now.Nodes))
	m.weight = r.Weight
	for _, n := range now.Nodes {
		if n.State == control.Running {
			m.joins = append(m.joins, n.Peer)
		}
	}
	if len(m.joins) == 0 {
		return refuse(http.StatusConflict, "cannot add %s, because no node is running that it could join", m.name)
	}
	if c.ports != nil {
		if err := c.ports.extend(nodeNumber(m.name)); err != nil {
			return refuse(http.StatusConflict, "cannot open a port for %s: %v", m.name, err)
		}
	}
	for _, addr := range []string{m.http, m.peer} {
		l, err := net.Listen("tcp", addr)
		if err != nil {
			return refuse(http.StatusConflict, "cannot open a port for %s: %v", m.name, err)
		}
		l.Close()
	}
	if err := c.start(m); err != nil {
		return err
	}
	if !c.emulated {
		return nil
	}
	// The new node waits for its first settings. It gets them last, so that its first connections have the full delay.
	var errs []error
	for _, link := range c.state().Links {
		if link.To == m.name {
			errs = append(errs, c.renew(link.From))
		}
	}
	return errors.Join(append(errs, c.renew(m.name))...)
}

// letGo notes that the end of a node is no accident.
func (c *cluster) letGo(r control.Request) error {
	if r != (control.Request{Node: r.Node}) {
		return refuse(http.StatusBadRequest, `invalid fields for /chaos/remove; use only {"node"}`)
	}
	if _, err := find(c.state(), r.Node); err != nil {
		return err
	}
	_, l := c.of(r.Node)
	c.mu.Lock()
	l.leaves = true
	c.mu.Unlock()
	fmt.Fprintf(c.out, "%s is handing off its data before it leaves\n", r.Node)
	return nil
}
