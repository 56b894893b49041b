// Package devcluster runs a cluster of nodes on this machine, each node a process of its own, and breaks them
// when it is told to: it stands behind "cartwheel dev".
//
// # Model
//
// [Run] starts nodes n1, n2, ... and owns their processes until it returns. With [Config].Chaos it also serves
// the control of faults, whose client and words are those of package control. An operation goes through two
// hands: decide, a pure function of the cluster's state, refuses it or says which steps it takes; the cluster
// takes them.
//
// [Config].Latency selects a latency preset. The round-trip time of a link is the sum of the preset, the link's own
// delay and the delays of its two nodes. Each node is sent half of that time for each of its peers.
//
// A [Process] is what everybody can use who starts servers and has to end them: tests with real nodes, and
// comparisons with other stores.
//
// # Promises
//
// When Run returns, no process that it started is left. When an operation of the control has been answered, it
// is in force: the process has ended, stands still or runs, and its links are cut and delayed as the state says. A node
// that ends by itself is reported, and not started again.
//
// Not promised: that a node serves which the control has started. Behind cuts it may never do so.
//
// # Bounds
//
// Every wait for a process has a limit; one that does not stop in time is killed when Run ends. The control does
// one operation at a time, and reads 4 KiB of a request.
//
// # Concurrency
//
// A Process is safe for concurrent use.
//
//	err := local.Run(ctx, local.Config{Program: "/usr/bin/cartwheel", Nodes: 3, Port: 8098, Out: os.Stdout, Logs: os.Stderr})
package devcluster
