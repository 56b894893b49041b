// Package sim runs whole clusters inside a testing/synctest bubble: real nodes with real
// stores on disk, over an in-memory network, under a seeded schedule of faults, and checks
// what clients saw.
//
// A history has a cluster, clients and a nemesis, all driven by one seed. The cluster has one to five
// nodes, with durability fsync, os or a mixture; the clients' bucket has n_val 3 or another one, and
// keeps siblings or lets the last write win. The clients read, write with what they read, write blindly,
// and delete, also without a context, through random nodes, and repeat at other nodes what was not
// acknowledged, under the same id; most let fallbacks stand in for owners, some want owners only. In
// some histories new buckets get other properties while they are first written to. The nemesis
//
//   - cuts links one way or both, isolates machines, leaves one machine as the only bridge between
//     two halves, lets links flap, splits the cluster for more than a minute;
//   - drops, doubles and delays packets, resets connections, pauses hosts, lets processes stand still
//     with their disk;
//   - stops nodes, one or all, and crashes them with the power: what their disk had not synced is
//     gone;
//   - lets disks hang, and takes them away from a running node;
//   - lets a disk lose what it had stored durably: everything, one record to a flipped bit, or all
//     that is newer than a copy that is put back; but
//     never at two nodes before all copies are whole again, so that a write that two disks had is
//     never gone from all.
//
// In half of the histories there are more machines than the first ring has, and operators change the members meanwhile
// (operators.go): nodes join, leave, get another weight, are replaced when their disks are gone, and are given up though they live.
// Two operators want different things at once, and some give a change up. In the end there is one settled ring, with just the members
// that they want; who was removed has ended of itself.
//
// A round ends with everything mended and no requests. Then the cluster has to converge by itself:
// within bounded time all owners of every key have the same object, no hint is kept, and nothing
// is left to repair; and it stays so. These must hold ([History.Check]):
//
//   - no acknowledged write is lost: it is there, or a write whose client had read it is. Excused
//     are writes that were acknowledged with one durable copy before a disk lost data;
//   - a read sees every write that was acknowledged before it began, if the owners that the two
//     counted must have one in common. Fallbacks promise no more than the line above;
//   - what a read with repair before the answer has seen, later reads see, likewise. With owners'
//     majorities each client so reads its own writes, and never goes back;
//   - what was replaced is gone for good: no answer, and not the final state, shows a write beside one
//     whose client had read it, or after such a one that it must know (returned.go has the rule). Writes
//     count, not dots: however often and wherever one was stored, it is replaced once;
//   - no dot was ever used for two writes.
//
// Where the last write wins only the latter two hold, and that something is left.
//
// One more client lists. A list that is not an error has every key, once, that all owners had before the first
// fault, whatever became of their disks since, and none that nobody wrote; when all have converged, every node
// lists just what lives.
//
// Another one speaks HTTP and gives each write an Idempotency-Key, under which it repeats it, also when it has
// replaced it. If all owners had the write and none was started again since, it stays replaced. In a quarter
// of the histories only links fail, so that this is so for all of its writes.
//
// Every other history reaps at full speed, and some of its values expire (reaping.go). A delete or an expired value may
// then be gone with all that it replaced. There nodes also stay away with their hints, and clones run beside their originals.
// All else holds as above, and in the end no record is left of a key that has ended.
//
// Every third seed stands for a recovery history instead (recovery.go). There an operator deals with four mishaps, one
// after the other, while clients read and write: old snapshots, backups and restores, bucket drops, dead members that
// are removed or replaced, corrupt or full disks, and missing metadata files. After each one the cluster has to
// converge, and these rules must hold:
//
//   - unless the operator has used --force, every acknowledged write is readable and no replaced value is back, or
//     else the cluster reports data loss;
//   - the cluster reports data loss only if the lost copies could have been the only ones.
//
// The clock is the bubble's, so a minute of faults takes a second. The schedule is a
// function of the seed; the interleaving of goroutines is not, so a seed that failed may
// need several runs to fail again.
package sim
