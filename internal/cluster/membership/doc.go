// Package membership decides which ring the cluster has: the first one, and each that follows it. A [Chain] holds the present one.
//
// # The first ring
//
// A [Former] finds or makes the first ring. Nodes that were started with the same expected
// number greet each other over the peer port. Of those that it has heard within the last
// seconds, the one with the lowest uuid proposes a document with the expected number of them,
// every one of them promises durably to take no other, and when all have promised the
// proposer saves it: that is the moment the cluster exists. The others learn it with the next
// greeting. Serving begins only after that. A node that is left over gets [ErrNotMember].
//
// Two first rings never have a member in common, whatever messages are lost, late or doubled
// and whichever processes die while they form: a member's promise outlives its process, and
// only the proposer's own word, asked for after the promise, that it proposes something else
// releases it; the proposer never comes back to a document that it has dropped, and promises
// nothing while it proposes. The price: if the proposer dies between the first promise and
// the ring, those who promised wait for it. When it is back they go on, with a new proposal;
// when its disk is lost, their (still empty) data directories have to be emptied as well.
//
// A process that meets another one with its uuid ends with [cluster.ErrDuplicate]. Of two that
// are both forming the ring at that moment, both may end.
//
// # The next ring
//
// A [Changer] decides with the others which ring follows. The live member with the lowest uuid asks all once a second what they have
// done, and who wants to join; if it is silent, others do. Two at once do no harm:
//
//	n1 asks n2 and n3        all have done what the next ring waits for (see progress.go)
//	n1 makes the next ring   a pure function of the present one: nobody else would make another
//	n1 proposes it           package paxos: a majority of the owners promises, and then accepts, each on its disk
//	n1 takes it, and hands it to all members of both rings
//
// Whoever misses that gets the ring with the next question or answer. A proposer that dies leaves a ring that some have accepted:
// the next one who asks hears of it, and finishes the decision. A side without a majority changes nothing.
//
// Rings that follow each other work together, others do not. So every member that is not dead has to have a ring, and to have ended
// what began before it, until the next one is proposed. That is why a member that is away holds all changes until an operator
// gives it up.
//
// # Dropping a member
//
// A member that is force-removed hands nothing over. Every such ring passes one guard (guard.go), whether an operator's
// command or the members themselves propose it. The guard refuses if acknowledged writes may exist only on the dropped members,
// unless the operator has forced the change.
//
// # Without a majority
//
// When a majority is lost for ever, no ring can follow. Then an operator may say who is lost, and the others go on alone:
//
//	n1 n2 n3                 version 7; the disks of n2 and n3 are gone
//	n1: go on without them   all others have to agree, and here that is n1 alone
//	n1                       version 8: n2 and n3 are dead, and the ring has a new label
//
// All others agree by package paxos, in a decision of its own beside the usual one. If it is not finished and a majority is
// back, the usual one goes on as if nothing had been said.
//
// Nobody can know whether those who are lost live on elsewhere, and decide about another version 8. So the label makes the two
// parts strangers (ring.Document.Part): nodes talk only to nodes of their part, take no ring of another one, and one
// that comes back and meets the other part alone waits and serves nothing. The parts are never merged. Memberlist has no part
// in that, as it cannot change its label while it runs: it says who is alive, and nothing else.
//
// # Joining
//
// A node with an empty directory that meets a ring asks to join, again and again, until an answer to its hello has a ring with
// it. Members remember for some seconds who asks, so that those who come together join with one change. The first ring with them only
// invites them (ring.Document.Invite): no write may need a node that is still starting. A node that was started
// with an expected number wants to form a first ring, and never joins another one.
//
// A node whose name belongs to a member waits, with or without an expected number, until an operator tells it to replace
// that member (replace.go).
//
// # How to read it
//
// All rules are in plain values, which know no clock, disk or network.
//
//	candidates, agreement, forming    whom a node has heard of, what was promised, and what follows from a greeting
//	follow, begin, giveUp, polled     what the members say, and which ring follows from it
//	vote, joiner                      a member's part in a decision, and who may have a place in a ring
//
// A Former and a Changer ask, wait and save.
package membership
