// Package plan predicts the effect of a membership change before any data moves: how many
// partitions each member receives and releases, how long the transfer takes, whether the disks have
// enough space, and which risks the change has.
//
// [Compute] is a pure function of the ring and the change. It computes the same owners as the nodes
// do, so "cluster plan" and "ring simulate" show exact partition counts. The counts use the
// cluster's default N, so buckets with another n_val move somewhat more or less data than
// predicted.
package plan
