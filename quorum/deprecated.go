package quorum

// Room is the former name of [Quota].
//
// Deprecated: Use Quota.
type Room = Quota

// Circuit is the former name of [PeerHealth].
//
// Deprecated: Use PeerHealth.
type Circuit = PeerHealth

// Outlook is the former name of [DryRun].
//
// Deprecated: Use DryRun.
type Outlook = DryRun

// Copy is the former name of [OwnerReplica].
//
// Deprecated: Use OwnerReplica.
type Copy = OwnerReplica

// Deprecated: Use Recovering.
const Unsure = Recovering

// OtherWrite is the former name of [RequestIDReused].
//
// Deprecated: Use RequestIDReused.
const OtherWrite = RequestIDReused

// ErrNoRoom is the former name of [ErrQuotaExceeded].
//
// Deprecated: Use ErrQuotaExceeded.
var ErrNoRoom = ErrQuotaExceeded
