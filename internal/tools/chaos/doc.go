// Package chaos injects network partitions and latency between the nodes of a local cluster. It
// runs inside each node of "cartwheel dev --chaos" or "cartwheel dev --latency", and production
// nodes do not use it. Package devcluster decides which faults apply, and package control is the
// client through which users and tools request them.
//
// Start reading at [Network] in network.go, and then conn.go.
//
// # Cuts
//
// A [Network] wraps a node's sockets, and identifies other nodes by their peer addresses.
// [Network.SetCuts] names the peers to which the node sends nothing. Each direction of a link is
// enforced by its sender, so a cut can be one-way. If the link from n1 to n3 is cut:
//
//   - A write by n1 blocks as on a full socket, until the cut is healed, the deadline passes or the
//     stream is closed. The data is not buffered.
//   - If n1 closes a stream, n3 sees the end only after the cut is healed.
//   - Packets from n1 to n3 are dropped.
//   - Neither node can connect to the other, because a handshake needs both directions. Dial blocks
//     until its context is done.
//   - Data from n3 to n1 still arrives.
//
// All nodes share one host, so the source address of a connection does not identify its node. The
// dialer therefore sends its peer address in a handshake. Both ends must use a Network, and other
// connections are closed. The handshake applies only to the listener at the node's own peer
// address, and not to others such as the HTTP listener.
//
// # Delays
//
// [Network.SetDelays] sets a one-way [Delay] for each peer, which the sender enforces like a cut.
// Write copies the data into a delay line and returns. A goroutine, the pump, passes the data to
// the socket when it is due, so any number of writes can be in flight. Data keeps its order, even
// with jitter and when the delay changes, and the end of a stream follows the data. A cut holds
// back the delayed data of streams and drops delayed packets. A link without a delay has no delay
// line and no pump.
//
// The delay line is in the sender's memory. A process that is killed loses its delayed data, and a
// process that is paused delivers the data only after it has resumed. [Network.Close] waits for the
// pumps of all streams.
//
// # Control
//
// Only a node's parent process can change its links. [Attach] gives the child two pipes, which the
// child opens with [Inherit]. Each update contains all cuts and delays, and [Controller.Set]
// returns when the child has applied it.
//
//	cmd := exec.Command("cartwheel", "serve", ...)
//	controller, err := chaos.Attach(cmd)
//	if err != nil {
//		return err
//	}
//	defer controller.Close()
//	err = cmd.Start()
//	controller.Started()
//	...
//	err = controller.Set(chaos.Links{Cut: []string{"127.0.0.1:8119"}}, 5*time.Second)
//
// # Guarantees
//
// After SetCuts returns, no new data is sent to a peer that is cut. A healed stream continues
// without losing, duplicating or reordering any byte.
//
// A cut does not affect data that the kernel has already accepted, or the chunk of up to 64 KiB
// that is being written at that moment. When a process exits, the kernel closes its connections
// regardless of any cut. A dial to a process that is stopped by SIGSTOP blocks in the handshake,
// although the kernel accepts the connection.
//
// # Limits
//
// A listener holds up to 256 connections that have not been accepted yet, and closes further ones.
// A cut holds back the ends of up to 256 streams, and releases the oldest when there are more. The
// delay line of a stream holds 16 MiB, and Write blocks when it is full. A packet socket delays 256
// packets per peer and drops further ones.
//
// # Concurrency
//
// A Network, its listeners and its connections are safe for concurrent use. Calls of
// [Controller.Set] must not overlap.
//
// # Relation to Dynamo
//
// This package produces the failures that the Dynamo paper discusses: temporarily unreachable nodes
// (§4.6), and a peer that responds to one node but not to another (§4.8.3). It injects them below
// the protocol, where they occur in practice.
package chaos
