// Package node assembles a Cartwheel node from its components and runs it. It is mostly wiring: the
// algorithms are in the packages that it connects. Production uses it with sockets, and the
// simulation uses the same code with an in-memory network.
//
// The supported way to run a node is the cartwheel binary. A program that embeds a node gets the
// unpatched Badger, unless it is built with Cartwheel's patches. docs/design/badger-patches.md
// says what that changes.
//
// Start reading at node.go, where [Node] lists the components and [New] creates them in order.
// lifecycle.go runs and stops the node, join.go makes it a member of the cluster, and features.go
// lists the peer services and background jobs. wiring.go keeps a node from starting without a
// dependency. Each of the other files connects one component.
//
// # Request path
//
// A client request passes through httpapi to the coordinator in package quorum. The coordinator
// calls the local store directly, and reaches other replicas through the transport and the peer's
// rpc.Server. requests.go builds this path.
//
// Each request uses one immutable view of the cluster. The view combines the ring, the bucket
// properties, and gossip's knowledge of which members are up. view.go replaces the view whenever
// one of them changes.
//
// # Lifecycle
//
// [New] opens the data directory, the store and the ports, so that problems with them are reported
// before the node serves anything. [Node.Run] bootstraps or joins the cluster, starts the
// background workers, and blocks until its context is canceled or a fatal error occurs. Object
// requests fail with status 503 until the node is ready (see [Node.Ready]).
//
// Behind a load balancer, the node keeps serving for a while after its context is canceled (see
// [Config].Drain). It then shuts down along the request path: it stops accepting clients, waits for
// their requests, tells its peers that it is leaving, closes gossip and the peer port, waits for
// the requests of peers, and closes the store and the data directory. A request that is still
// waiting for other nodes after a few seconds fails with an error that says that the node is
// stopping.
//
// Acknowledged writes do not depend on a graceful shutdown. A node that is killed only needs
// additional time to replay its log.
package node
