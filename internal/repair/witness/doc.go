// Package witness detects that a node has started from a snapshot of its running disk. By itself, the node cannot tell such a
// snapshot from a power cut. The difference is that a power cut loses no synced commit.
//
//  1. A node tells the other members its [Position]: its run id and its latest synced commit. It does so after its votes on
//     linearizable keys, including the votes for its own proposals, and once a second after other commits.
//  2. Those members are its witnesses. They keep the highest commit of each of its recent runs.
//  3. Before a new process writes to the store, it durably records the commit at which the previous run ends there.
//  4. Before the process serves requests, it contacts all members once. If a witness has seen a run get further than that
//     run's recorded end, the store has been rolled back.
//
// Any one commit after the snapshot is proof, so no request has to wait for a witness. Every message carries the sender's
// position and what it has seen of the receiver, so a witness that was unreachable delivers its proof when it returns.
//
// At a clean shutdown, a node also records its own position, so it needs no witness if only its store is replaced.
//
// Runs of which the snapshot knows nothing are left to package dataloss, which compares process starts.
//
//	record.go    what a node remembers, and the rule
//	witness.go   the record on disk, and the detection
//	exchange.go  the message, and when it is sent
package witness
