// Package health evaluates the health of a cluster, and describes for operators what is wrong,
// since when, and what to do about it.
//
// [Evaluate] is a pure function of one node's view of the members and of the members' own reports.
// The node that serves /cluster calls it, so that the command line, the web console and scripts all
// show the same result. [Risks] lists the dangers of a setup that works today. [SummarizeVersions]
// lists the members' versions and the version to which they can return. [CompareReplicas] compares
// the replicas of a single key.
package health
