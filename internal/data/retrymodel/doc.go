// Package retrymodel is an abstract model of how nodes recognize a retried write. It has only tests.
//
// The model has one key, three owners and a fallback node. One write has a request id and several attempts, and all
// other writes only make the key forget that id. Each attempt that a node applies is a copy of the write. Any message
// may be lost and any read may reach any majority, which covers all network partitions.
//
// The model assumes that the nodes' clocks agree, and that a recovering owner serves no reads. It does not cover
// zones, expiry, linearizable keys, or how a duplicate is cancelled once a node has found it.
//
//	state_test.go    the cluster, the laws, and what a replica remembers
//	attempt_test.go  the rules of the designs, and how a node handles an attempt
//	steps_test.go    what can happen next
//	search_test.go   the breadth-first search and the random histories
//	designs_test.go  the designs that keep the laws, and the counterexamples of the others
package retrymodel
