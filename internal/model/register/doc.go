// Package register holds the rules that make a key linearizable. Each key is a CASPaxos register
// (Rystsov, "CASPaxos: Replicated State Machines without logs", 2018): a proposal is the whole state
// of the key, and there is neither a log nor a leader. The package does no I/O and reads no clock.
// Package storage runs the acceptor, and package cas runs the proposer.
//
// # Ballots and votes
//
// A [Ballot] consists of a round and a sequence number. A proposer wins a round when a majority of
// the key's owners has promised it. It may then make any number of proposals in that round, with
// rising sequence numbers, until another proposer wins a later round. A round is promised only once,
// so a ballot identifies one state forever.
//
// A state is stored as an ordinary object with one clock entry and one sibling, whose counter is the
// ballot. The ordinary merge therefore keeps the higher ballot, and anti-entropy needs no changes.
// Repair may spread a proposal that has lost, so a replica's copy counts as a vote only if the
// replica is clean, which means that it had promised no later round when the copy arrived, and has
// promised none since. A ballot is chosen once a majority has had it while clean.
//
// # Invariants
//
//   - L1: A ballot identifies one state, forever.
//   - L2: Every proposal descends from every chosen proposal with a lower ballot.
//   - L3: Every response, including a refusal, comes from a chosen state.
//   - L4: An owner's promise never falls. An owner that may have forgotten a promise does not vote
//     until its floor is above every round that it may have promised.
//   - L5: No member serves a consistent bucket type as an ordinary one.
//
// # Where to read
//
//	acceptor.go   what an owner does with a prepare, a proposal and a drop
//	quorum.go     majorities, and when a read may respond without a round
//	state.go      the replicated state, and how it is stored as an object
//	request.go    how requests change a state
//	table.go      how a state recognizes retries
//	conflict.go   which state remains if a restored snapshot has broken L1
package register
