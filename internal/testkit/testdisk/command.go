package testdisk

import "time"

// state says which operations a disk completes.
type state int

const (
	working state = iota
	paused
	failing
	failingReads
	powerless
)

// command is a request from the test to the server, which responds with its [Counts]. A field that
// is zero changes nothing.
type command struct {
	State            *state
	Speed            *Speed
	ErrorLatency     time.Duration
	BadSectors       []int64
	EnableWriteCache bool
	ResetCounts      bool
}
