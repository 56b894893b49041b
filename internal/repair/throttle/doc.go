// Package throttle limits how fast a node does what no client waits for: deliver hints, take part in
// exchanges, hand over records. One [Throttle] per node is shared by all of it.
//
// The limit is a rate of objects per second between [Config.Floor] and [Config.Ceiling]. It falls
// when the clients' operations take longer than usual and rises otherwise; steer.go has the rules.
//
// # Promises
//
//   - The rate is never below the floor, so repair ends whatever the clients do: 60,000 hints in
//     40 s at the default of 1,500, if nothing else is to be sent. Only an operator can hold it further down, see
//     [Throttle.Hold].
//   - Over any time t no more than rate*t objects and one burst of 256 pass in each direction,
//     however many goroutines and senders there are.
//   - What a node sends ([Throttle.Wait]) and what it receives ([Throttle.Pause]) are counted
//     apart, each against the whole rate. With one account, two nodes that have hints for each other
//     would refuse each other's because of those that they are about to send.
//
// A throttle measures one node. Whether a peer is slowed down by what it receives is for the peer's
// own throttle to say, through Pause.
//
// Everything is safe for concurrent use. No goroutine is started.
//
// # Departure from the paper
//
// DeCandia et al., "Dynamo", SOSP 2007, §6.5, give background tasks time slices by the latency of
// foreground operations. They compare the 99th percentile of a minute with a threshold set by hand.
// Here the threshold is learned, since a new user has none to give, and the mean of a short window is
// compared, since it costs one addition per operation and reacts within a second.
//
//	t := pace.New(pace.Config{})
//	t.Foreground(took)                           // after each operation of a client
//	if err := t.Wait(ctx, 256); err != nil { … } // before 256 objects are sent
//	pause := t.Pause(256)                        // after 256 objects were received, for their sender
package throttle
