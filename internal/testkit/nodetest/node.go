package nodetest

import (
	"context"
	"slices"

	"cartwheel/internal/nodeparts"
	"cartwheel/node"
	"cartwheel/ring"
)

// Node is a running node with helpers for tests. Helpers that take only a key use the bucket
// "b".
type Node struct {
	*node.Node
	nodeparts.Parts
	Env    *Env
	Config node.Config        // a copy with the defaults applied; a change takes effect at the next Restart
	Cancel context.CancelFunc // starts a shutdown without waiting for it
	Exited chan struct{}      // closed when Run has returned
	Err    error              // the result of Run, valid once Exited is closed; a test that expects an error resets it
}

// Stop shuts the node down gracefully, and fails the test if Run has returned an error.
func (m *Node) Stop() {
	m.Env.T.Helper()
	m.Cancel()
	<-m.Exited
	if m.Err != nil {
		m.Env.T.Errorf("stop %s: %v", m.Config.Name, m.Err)
	}
	m.Err = nil
}

// StopAbruptly closes the node's transport before stopping the node. During a graceful shutdown,
// the node could still agree to further ring versions.
func (m *Node) StopAbruptly() {
	if err := m.Transport.Close(); err != nil {
		m.Env.T.Error(err)
	}
	m.Stop()
}

// Owns reports whether the node is an owner of a key of bucket b.
func (m *Node) Owns(key string) bool {
	name := ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}.Name()
	v := m.View()
	return v.Ring.Owns(v.Self, v.Ring.Partition(name), 0)
}

// RingIndexOf returns the index of node o among the members of m's ring.
func (m *Node) RingIndexOf(o *Node) int {
	i, _ := m.View().Ring.Index(o.Self().UUID)
	return i
}

// Host returns the name of the node's host in the in-memory network.
func (m *Node) Host() string { return m.Config.Network.(interface{ Name() string }).Name() }

// InPreferenceOrder returns the nodes in the order of the key's preference list.
func (env *Env) InPreferenceOrder(nodes []*Node, bucket, key string) (list []*Node) {
	for _, i := range PreferenceIndices(nodes, ring.Key{Bucket: bucket, Key: key}) {
		if i >= 0 {
			list = append(list, nodes[i])
		}
	}
	return list
}

// PreferenceIndices returns the indices into nodes in the order of the key's preference list. A
// member that is not among the nodes has the index -1.
func PreferenceIndices(nodes []*Node, k ring.Key) (order []int) {
	v := nodes[0].View()
	for _, member := range v.Ring.Preference(v.Ring.Partition(k.Name())) {
		order = append(order, slices.IndexFunc(nodes, func(m *Node) bool { return m.Self().UUID == v.Ring.Members()[member].UUID }))
	}
	return order
}
