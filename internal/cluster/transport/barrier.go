package transport

import (
	"net"
	"slices"
)

// A failed call may still be executed at any later time, for example if its request waits in the
// socket buffer of a paused process. A request of the kind Config.Barrier rules that out. When the
// handler receives the barrier, each earlier finished call of the same node has either reached the
// handler or never will.
//
// Within one connection, the order of the frames guarantees this. The node's earlier connections
// are closed.

// callerConn is an incoming connection as barriers see it. It is registered before this node
// responds to the hello, so a node's connections are listed in the order in which that node could
// start using them.
type callerConn struct {
	node string
	conn net.Conn
	done chan struct{} // closed when the connection can deliver no more requests
}

// addCaller registers an incoming connection from a node, so that a barrier request on a later
// connection from that node can close it and wait for it. Call end when the connection has stopped
// delivering requests.
func (t *Transport) addCaller(node string, conn net.Conn) (end func()) {
	c := &callerConn{node, conn, make(chan struct{})}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.callers = append(t.mu.callers, c)
	return func() {
		close(c.done)
		t.mu.Lock()
		defer t.mu.Unlock()
		t.mu.callers = slices.DeleteFunc(t.mu.callers, func(o *callerConn) bool { return o == c })
	}
}

// closeEarlierConns closes the connections that the same peer opened before c, and waits until
// their readers have exited.
func (c *incoming) closeEarlierConns() {
	c.t.mu.RLock()
	callers := slices.Clone(c.t.mu.callers)
	c.t.mu.RUnlock()
	for _, o := range callers {
		if o.conn == c.nc {
			return
		}
		if o.node == c.peer.Node {
			o.conn.Close()
			<-o.done
		}
	}
}
