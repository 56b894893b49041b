package httpapi

import (
	"cartwheel/antientropy"
	"cartwheel/httpapi/internal/admin"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/monitor/status"
)

// These aliases let programs outside the module name the types that [Config] uses.
type (
	// Node is the node that serves the API.
	Node = admin.Node
	// Sample is one value of /metrics.
	Sample = admin.Sample
	// Backups creates and restores the pages of a backup.
	Backups = admin.Backups
	// DataLoss is the cluster's record of data loss.
	DataLoss = admin.DataLoss
	// Reaper reports on tombstones and expired values.
	Reaper = admin.Reaper
	// MemberScrub is the scrub status of one member.
	MemberScrub = admin.MemberScrub
	// ScrubRound is one pass of a scrub over all the data of a member.
	ScrubRound = antientropy.Round
	// Changes starts, cancels and throttles membership changes.
	Changes = admin.Changes
	// Progress is one node's view of the current membership change.
	Progress = status.Progress
	// Pace is the throttle that an operator has set for rebalancing and repair.
	Pace = membership.Throttle
	// DataAtRiskError rejects a membership change that could lose acknowledged writes.
	DataAtRiskError = admin.DataAtRiskError
	// ReplaceRefusedError explains why a waiting node cannot replace a member.
	ReplaceRefusedError = admin.ReplaceRefusedError
)

// These errors are returned by [Changes]. Match them with errors.Is.
var (
	ErrChangeOpen = admin.ErrChangeOpen
	ErrTooLate    = admin.ErrTooLate
)
