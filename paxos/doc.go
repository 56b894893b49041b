// Package paxos implements single-decree Paxos (Lamport, "Paxos Made Simple", 2001). A set of nodes
// agrees on one value, which never changes afterwards, as long as a majority of them is reachable.
// There is no leader: any node may propose, and all proposers learn the same value. Cartwheel uses
// it to agree on the next version of the ring.
//
// An [Acceptor] is the state of one node. It is a plain value, and the caller must make it durable
// after each change, before responding. A proposer needs no durable state. This is an example with
// three acceptors:
//
//	p proposes "x"      n1         n2                n3
//	Prepare(1)          promises   promises          is down
//	Choose returns "x", because no acceptor has accepted a value.
//	Accept(1, "x")      accepts    accepts
//	A majority has accepted "x", so it is decided even if p crashes now.
//
//	q proposes "y"
//	Prepare(2)          is down    promises, and     promises
//	                               reports "x"
//	Choose returns "x".
//	Accept(2, "x")                 accepts           accepts
//
// The package uses no clock, lock or network. Its tests explore all ways in which messages can be
// delayed, duplicated or lost.
package paxos
