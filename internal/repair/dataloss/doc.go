// Package dataloss decides whether a cluster may have lost acknowledged writes, and remembers the
// result until an operator acknowledges it.
//
// An incident is an event in which one member lost data: corruption, an empty or rolled-back store,
// or a forced removal. An incident is open until all members are in sync again. While it is open,
// some writes have fewer replicas than when they were acknowledged.
//
// There is one rule ([Assess]): data may be lost if the members with open incidents could have
// formed a write quorum. The rule serves two purposes. After an incident it decides whether to
// report data loss, and before a member is removed it decides whether the removal needs --force.
//
// The incidents form a document that every member stores and that gossip spreads, so a report
// survives restarts and the loss of the member that made it. The document also lists the recent
// process starts of each member. If another member knows a start of this node that the local
// document lacks, this node is running on an old copy of its data directory.
//
//	assess.go    the rule, as a pure function
//	zones.go     the rule for writes that a single zone acknowledges
//	document.go  the document, and how two versions merge
//	tracker.go   one node's copy of the document, and the events that change it
//	emptied.go   the partitions that have lost all their replicas
//	conflicts.go the comparison of linearizable keys after a rollback, and the keys that it reports
package dataloss
