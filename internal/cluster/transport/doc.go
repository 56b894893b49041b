// Package transport carries requests and responses between nodes. It treats payloads as opaque
// bytes; package rpc adds types and access rules. One peer address serves all traffic between
// nodes: calls over TCP, and gossip's streams (TCP, on the same port) and packets (UDP, on the same
// port number).
//
// A [Transport] keeps one TCP connection to each address that it calls, and multiplexes all calls
// on it. A request and its response are frames with the same id, and responses may arrive in any
// order. A connection carries calls in only one direction, so two nodes that call each other have
// two connections.
//
//	Call -> peer -> outgoing -> queue ==> network ==> incoming -> Config.Handler
//	done <--------- outgoing <== network <== queue <- incoming <- reply
//
// Start reading at [Transport.Call]. peer.go keeps an address connected, and outgoing.go tracks the
// calls to it. accept.go accepts connections, and incoming.go serves their requests. Both
// directions are built on a link (link.go) with a send queue (queue.go and batch.go). frame.go and hello.go
// define the wire format.
//
// # Guarantees
//
//   - The callback of [Transport.Call] runs exactly once, at most a few milliseconds after the
//     request's timeout.
//   - A request is never sent twice. After [ErrTimeout] or [ErrUnreachable], it is unknown whether
//     the request was executed.
//   - A payload arrives intact or not at all, because each frame has a CRC-32C. TCP's own checksum
//     misses one in 65,536 corrupt segments.
//   - An unresponsive peer on an open connection is detected within four heartbeats (2 s by
//     default) of a call, and its calls fail. In a large cluster, the detection takes longer while
//     there are no calls (heartbeat.go).
//   - Every wait is bounded. A full queue causes [ErrBusy] or [StatusBusy] immediately. While a peer
//     is unreachable, calls fail immediately with [ErrUnreachable]. Calls wait only for the first
//     attempt to connect.
//   - A peer can make this node allocate at most one frame more than the peer has actually sent.
//
// # TLS
//
// With a [Trust] (trust.go), all traffic uses mutual TLS on the same port. dial.go negotiates
// whether to use TLS, peer_auth.go checks certificates, and renew.go replaces connections after a
// change. Gossip packets then use dedicated TLS connections (packets.go and packet_tls.go).
//
// # Concurrency
//
// All methods of [Transport] and [Gossip] are safe for concurrent use. The handler and the
// callbacks run on the goroutine that reads a connection. They must not block, because all other
// messages of that connection wait for them.
//
//	t, err := transport.New(transport.Config{Listen: ":8099", Node: uuid, Handler: serve})
//	if err != nil {
//		return err
//	}
//	t.Start()
//	defer t.Close()
//	t.SetCluster(cluster)
//	t.Call("10.0.0.2:8099", transport.Request{Kind: get, Timeout: time.Second, Payload: key},
//		func(res transport.Response, err error) { results <- result{res, err} })
package transport
