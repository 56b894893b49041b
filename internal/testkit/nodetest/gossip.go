package nodetest

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// detectionTimeout limits the wait for failure detection. memberlist probes in a random order, and slows down
// to an eighth of its rate if many probes fail, so noticing a whole zone's failure can take minutes.
const detectionTimeout = 10 * time.Minute

// seesAs reports whether m has joined, and its gossip reports each of the others as up or as down.
func (m *Node) seesAs(alive bool, others []*Node) bool {
	v := m.View()
	return v != nil && !slices.ContainsFunc(others, func(o *Node) bool {
		i, isMember := v.Ring.Index(o.Self().UUID)
		return (isMember && v.Alive[i]) != alive
	})
}

// AwaitDown waits until every observer reports the given nodes as down.
func (env *Env) AwaitDown(observers []*Node, down ...*Node) {
	env.T.Helper()
	env.awaitWithin(detectionTimeout, "gossip to report the nodes as down", func() bool {
		return !slices.ContainsFunc(observers, func(m *Node) bool { return !m.seesAs(false, down) })
	})
}

// AwaitUp waits until the nodes are ready, report each other as up, and can call each other. Other members may be down.
func (env *Env) AwaitUp(nodes ...*Node) {
	env.T.Helper()
	env.Await("gossip to report the nodes as up", func() bool {
		return !slices.ContainsFunc(nodes, func(m *Node) bool { return m.Ready() != nil || !m.seesAs(true, nodes) }) && canCallEachOther(nodes)
	})
}

// CutApart creates a network partition between two groups of nodes, and waits until both groups have noticed it.
func (env *Env) CutApart(one, other []*Node) {
	env.T.Helper()
	for _, a := range one {
		for _, b := range other {
			env.Net.Partition([]string{a.Host()}, []string{b.Host()})
		}
	}
	env.AwaitDown(one, other...)
	env.AwaitDown(other, one...)
}

// AwaitMetadata waits until the nodes have the same bucket properties, and the same records of starts and data loss.
func (env *Env) AwaitMetadata(nodes []*Node) {
	env.T.Helper()
	env.Await("gossip to spread the metadata", func() bool {
		return !slices.ContainsFunc(nodes, func(m *Node) bool {
			return m.Props.Digest() != nodes[0].Props.Digest() || m.Losses.Digest() != nodes[0].Losses.Digest()
		})
	})
}

// AwaitText waits until the response to a GET request for the path contains all the texts.
func (m *Node) AwaitText(path string, texts ...string) {
	m.Env.T.Helper()
	m.Env.Await(fmt.Sprintf("%q in %s", texts, path), func() bool {
		resp, err := m.Request("GET", path, "")
		return err == nil && !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(resp.Body, text) })
	})
}
