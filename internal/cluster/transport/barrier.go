package transport

import (
	"net"
	"slices"
)

// A call that has failed may still be carried out, any time later: its request waits in a socket of a process that stands
// still. A request of the kind Config.Barrier ends that. When the handler gets it, the handler has got every request of
// that node whose call had ended before, or never will.
//
// On one connection the order of frames sees to that. Earlier connections of the node are closed.

// caller is a connection of another node, from before its hello is answered. So the callers of a node are in the order in
// which it could use them.
type caller struct {
	node  string
	conn  net.Conn
	ended chan struct{} // closed when the handler gets no further request of it
}

// addCaller notes a connection, and returns what is called at its end.
func (t *Transport) addCaller(node string, conn net.Conn) (end func()) {
	c := &caller{node, conn, make(chan struct{})}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.callers = append(t.mu.callers, c)
	return func() {
		close(c.ended)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.mu.callers = slices.DeleteFunc(t.mu.callers, func(o *caller) bool { return o == c })
	}
}

// endEarlier closes the connections that the peer made before this one, and waits for their readers.
func (c *incoming) endEarlier() {
	c.t.mu.RLock()
	callers := slices.Clone(c.t.mu.callers)
	c.t.mu.RUnlock()
	for _, o := range callers {
		if o.conn == c.nc {
			return
		}
		if o.node == c.peer.Node {
			o.conn.Close()
			<-o.ended
		}
	}
}
