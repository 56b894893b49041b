// Package memnet is an in-memory network for tests of whole clusters. It carries streams (like TCP)
// and packets (like UDP) between named hosts, and can inject delays, packet loss, network
// partitions and crashes.
//
// Create a network with [New], and give each node a [Host], which implements the Network interface
// of package transport. The methods that inject faults are in faults.go.
//
// # Model
//
// A host is identified by a name, such as "n1" or "10.0.0.1", and an address has the form
// "host:port". A link is one direction between two hosts, and has its own parameters (see [Link]).
//
// A stream delivers all its bytes in order, after the link's delay. A writer blocks when
// [Config.StreamBytes] bytes are in flight or unread. While a link is cut ([Net.Cut]), the network
// holds the bytes that are written in that direction. After [Config.StallTimeout], the writing end
// fails with a timeout, as in TCP. If the link is healed earlier, the seed decides whether the
// stream continues or is reset. The other direction of the stream is not affected, because the
// network does not model acknowledgements. Opening a connection needs both directions.
//
// Packets may be dropped, duplicated, delayed and therefore reordered. A cut link drops all
// packets.
//
// All traffic from and to a paused host ([Net.Pause]) is held until the host is resumed. The host's
// goroutines keep running, because the network cannot stop them. A crashed host ([Net.Crash]) loses
// all its connections and listeners at once, and its peers see a reset. Its remaining goroutines
// can no longer use the network. A new [Host] with the same name represents the machine after its
// restart.
//
// # Randomness
//
// Each random decision is a function of the seed, the link, and either the packet's sequence number
// on the link or the stream's sequence number and the byte offset. Goroutine scheduling therefore
// affects the decisions only if it changes the order in which senders use one link.
//
// # Concurrency and time
//
// All methods are safe for concurrent use. The package starts no goroutines and blocks only on
// channels and timers, so it works in a testing/synctest bubble. All data is copied, and all queues
// are bounded.
package memnet
