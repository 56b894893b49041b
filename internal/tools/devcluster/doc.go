// Package devcluster implements "cartwheel dev". It runs a cluster on this machine, with one
// process per node, and injects faults on request.
//
// # Model
//
// Start reading at [Run], which starts the nodes n1, n2, ... and owns their processes until it
// returns. Run also serves the controller, an HTTP API that adds and removes nodes and, with
// [Config.Chaos], injects faults (serve.go). Package control has the client and the types of that
// API, and package chaos cuts and delays the links inside each node.
//
// An operation has two phases. The pure function planOperation validates it against the cluster's
// state and returns a plan (plan.go). The cluster then executes the plan (cluster.go).
//
// [Config.Latency] selects a latency preset. The round-trip time of a link is the sum of the
// preset, the link's own delay and the delays of its two nodes. Each of the two nodes applies half
// of that time.
//
// [Process] is a general handle for a child process, and is safe for concurrent use. End-to-end
// tests and the comparisons with other stores use it too.
//
// # Guarantees
//
// When Run returns, all of its processes have exited. When the controller responds to an operation,
// the operation has taken effect: the process has exited, is paused or is running, and its links
// are cut and delayed as the state reports. A node that exits by itself is reported, but is not
// restarted.
//
// The controller does not wait for a started node to become ready, because a partitioned node may
// never do so.
//
// # Limits
//
// Every wait for a process has a timeout, and Run kills the processes that do not stop in time. The
// controller executes one operation at a time, and limits request bodies to 4 KiB.
//
//	err := devcluster.Run(ctx, devcluster.Config{Program: "/usr/bin/cartwheel", Nodes: 3, Port: 8098, Out: os.Stdout, Logs: os.Stderr})
package devcluster
