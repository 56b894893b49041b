// Command compare benchmarks Cartwheel against etcd and Redis. Each system runs as three server
// processes on this machine, is used through its own Go client, and gets the same keys, values and
// number of clients. The command is a separate module, so that building Cartwheel does not require
// the clients of the other stores. "make bench-peers" builds it as bin/peers, and runs it:
//
//	make bench-peers ARGS='--rounds 3'
//
// Each round starts all systems in empty directories and loads the keys. It then runs trials of 10 s,
// in which one system is under load while the others are idle. Every operation is measured in a
// closed loop. The load generator runs in this process, so its CPU time is reported separately from the servers'.
//
// Each round continues with the linearizable operations of Cartwheel and etcd: compare-and-set, creates,
// reads, and writes of all clients to one key. With --linearizable, only these are measured.
//
// Batches of 100 reads or writes follow, as a pipeline in Redis and as a transaction in etcd. They alternate
// with single requests, with which the report compares their CPU time per key. With --batches, only
// this part runs. Redis's MSET and MGET are faster than its pipelines, but are not measured.
// A round ends with writes of large values.
//
// With --failures, the command instead measures the latency of Cartwheel and etcd while one server fails.
// docs/measure/results.md#latency-while-a-server-fails describes the method. Start reading at failure.go.
// With --changing-load, a burst of writes and a period of reads precede each row, which then shows
// whether a store still acts on delays that have ended.
//
// With --overload, the command instead offers Cartwheel and etcd multiples of their capacity, and
// measures how much they serve. Start reading at overload.go.
//
// With --more-data, the command instead measures large data, in memory and under a memory limit. Start reading at moredata.go.
//
// The report gives the median, minimum and maximum over the trials, and each ratio in its tables
// divides two printed medians. It also states each system's guarantees, without which the
// figures cannot be compared, and the command lines of the servers, which otherwise use their
// defaults.
//
// The command prints its expected duration when it starts. It stops its servers and removes their
// directories when it exits, also after Ctrl-C.
package main
