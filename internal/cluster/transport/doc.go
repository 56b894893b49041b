// Package transport carries requests and answers between nodes: bytes, not their meaning. One
// address serves all that nodes say to each other: calls over TCP, and the gossip protocol's streams
// (TCP, same port) and packets (UDP, same port number).
//
// A [Transport] keeps one TCP connection to each address that it calls, and many calls share it. A
// call is a frame with an id, and its answer is a frame with the same id; answers come in any order.
// A connection carries calls in one direction only: two nodes that call each other have two.
//
//	Call -> peer -> outgoing -> queue ==> network ==> incoming -> Config.Handler
//	done <--------- outgoing <== network <== queue <- incoming <- reply
//
// peer.go keeps an address connected, and outgoing.go has the calls to it. accept.go takes the
// connections of other nodes, and incoming.go has their calls. Incoming and outgoing connections are
// both a link (link.go) with a queue (queue.go). frame.go and hello.go have the formats.
//
// # Promises
//
//   - The function given to [Transport.Call] is called exactly once, and no later than a few
//     milliseconds after the call's budget.
//   - No call is ever sent twice. After [ErrTimeout] and [ErrUnreachable] it is not known whether the
//     request was carried out.
//   - A payload arrives as it was sent or not at all: each frame has a CRC-32C. TCP's own checksum
//     misses one damaged segment in 65,536.
//   - A silent peer on a connection that still looks open is noticed within four heartbeats (2 s by
//     default), and its calls fail.
//   - Nothing waits without bound. A full queue is answered with [ErrBusy] or [StatusBusy] at once.
//     While a peer is away its calls fail at once with [ErrUnreachable]. Only the first attempt to
//     connect has calls that wait for it.
//   - A peer cannot make this node allocate more than the peer has really sent, save one frame.
//
// # TLS
//
// With a [Trust] (trust.go) all of this travels inside mutual TLS on the same port. dial.go finds out whether a peer speaks it,
// introduce.go judges certificates, and renew.go replaces connections after a change. Packets then have TLS connections of
// their own (packets.go, courier.go).
//
// # Concurrency
//
// All methods of [Transport] and [Gossip] may be used from several goroutines at once. The handler
// and the done functions run on the goroutine that reads a connection, so all other messages of that
// connection wait for them. They must not block.
//
//	t, err := transport.New(transport.Config{Listen: ":8099", Node: uuid, Handler: serve})
//	if err != nil {
//		return err
//	}
//	t.Start()
//	defer t.Close()
//	t.SetCluster(cluster)
//	t.Call("10.0.0.2:8099", transport.Request{Kind: get, Budget: time.Second, Payload: key},
//		func(res transport.Response, err error) { answers <- answer{res, err} })
package transport
