// Package recovery decides whether this node may serve its local data. Every path on which stored
// objects reach a client or another node must consult the [Guard].
//
// Local data can be unfit in two ways:
//
//	state       what is wrong                          what is refused        what ends it
//	recovering  a partition may lack acknowledged      reads and lists of     anti-entropy with every
//	            writes                                 that partition         other owner
//	stale       the store may contain values whose     everything that would  revalidation against the
//	            tombstones have been reaped            pass objects on        other owners (package reap)
//
// A recovering replica would wrongly report that keys do not exist, and a stale replica would
// resurrect deleted values. Both still accept objects from other nodes.
//
// Packages antientropy and reap do the repair work, and expose its state through [Tracker] and
// [Epochs]. This package turns that state into decisions, which apply in these places:
//
//   - Requests between nodes declare an rpc.DataUse, and the rpc server enforces it with the Guard.
//   - The local replica reads and writes through a [Store].
//   - Lists, backups and other readers of single partitions call [Guard.IsUnavailable] after they
//     have read, because the read itself may uncover corruption.
//   - The store asks [Guard.MayHaveLostData] before it votes on a linearizable key.
//   - Readers of hints use [Guard.IfCurrent].
//
// The package also finds out at startup whether the store has lost writes ([Diagnose]), keeps the
// recovering partitions on disk, and stores the values that revalidation removes ([Quarantine]).
package recovery
