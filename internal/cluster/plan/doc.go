// Package plan tells what a change of the members will do before anything moves: who gets and gives how many
// partitions, how long that takes, whether the disks have room for it, and what is at risk.
//
// [Of] is a pure function of the ring document and the change. It computes the same owners as the nodes do, so "cluster
// plan" and "ring simulate" show what will happen, and not an estimate. Buckets with replicas of their own number move
// somewhat more or less than is said: partitions are counted at the cluster's number.
package plan
