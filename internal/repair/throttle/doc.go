// Package throttle limits the rate of a node's background work: hinted handoff, anti-entropy,
// rebalancing, cleanup and the reclaiming of space. All of that work shares one [Throttle] per node.
//
// The limit counts bytes in units of 4 KiB. A unit is called an object, because it is also the
// minimum cost of an object (cost.go). The work takes the capacity that clients leave: the limit rises
// while the work uses it, and falls when clients would notice (controller.go). Clients notice 20 ms of
// additional latency, and, if they keep the node busy, the loss of a tenth of their throughput (sample.go).
//
// # Guarantees
//
//   - The rate never falls below Config.Floor, so repair finishes under any client load. At the
//     default of 1,500 objects per second, 60,000 hints take 40 s if nothing else is sent. Only an
//     operator can lower the rate further, with [Throttle.SetOperatorLimit].
//   - In any period t, at most rate*t objects plus one burst of 256 pass in each direction,
//     regardless of the number of goroutines and senders. The exception is a large object that would
//     miss its deadline (see [Throttle.Wait]).
//   - Sent objects ([Throttle.Wait]) and received objects ([Throttle.ChargeReceived]) are counted
//     separately, each against the full rate. With a shared budget, two nodes that have hints for
//     each other would each refuse the other's hints because of those that they are about to send.
//
// A throttle measures only its own node. If received objects slow down a peer, the peer's throttle
// asks the sender to pause.
//
// All methods except SetAbortCheck and SetOverloadCheck are safe for concurrent use, and the package
// starts no goroutines.
//
// # Differences from the paper
//
// DeCandia et al., "Dynamo", SOSP 2007, §6.5, give time slices to background tasks depending on
// the latency of foreground operations. They compare the 99th percentile of a minute with a
// configured threshold. This package adds a fixed margin to the latency that it has measured, because
// a new user cannot know the threshold. It compares the mean of a short window, which costs one
// addition per operation and reacts within a second.
//
// # Usage
//
//	t := throttle.New(throttle.Config{})
//	t.RecordLatency(took)                        // after each client request
//	if err := t.Wait(ctx, 256); err != nil { … } // before sending 256 objects
//	pause := t.ChargeReceived(256)               // after receiving 256 objects; the sender must pause
package throttle
