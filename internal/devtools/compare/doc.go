// Command peers compares Cartwheel with etcd, Redis and the floor (internal/devtools/baseline): the same keys, values,
// clients and counts, three server processes each, on this machine. It is a module of its own, so that nobody who
// builds Cartwheel needs the clients of other stores.
//
// Model: a round starts all systems in empty directories and fills them. Then they take short turns: one has the load, and the
// others are idle. The generator (package load) is this process, so its processor time is
// told apart from the servers'. Per operation there is a closed loop, and for
// writes and the freshest reads an open loop at half of the rate that the same
// system just reached. At last some systems, each alone, are loaded with more and more keys, and measured again.
//
// Promises: figures are medians over the turns, ratios compare neighbouring turns, and
// the least and the most stand beside them. Beside the figures stands what each
// system promises at that setting: without that they cannot be compared. Servers run with
// their programs' defaults except for what their command lines show, which are printed.
// Processes are ended by their ids and directories removed, also on Ctrl-C.
//
// Bounds: a comparison takes a known time, which it says at its begin. A server that is not ready within a minute is an
// error with the end of its log; one that does not stop within fifteen seconds is killed.
//
// Use: "make bench-peers", or in this directory
//
//	go run . --rounds 3 --json peers.json --markdown peers.md
package main
