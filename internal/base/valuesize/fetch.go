package valuesize

import "time"

const (
	// MaxOrdinary is the size of an object with one value of the default limit, and its metadata. A
	// read may fetch such an object twice to save time, but fetches a larger object only once.
	MaxOrdinary = DefaultLimit + MaxSmall

	// A response arrives in frames of 256 KiB. maxFrameGap covers a disk read and one frame at
	// minBytesPerSecond, and frameRoundTrips covers the request and the slow start of TCP.
	maxFrameGap     = 750 * time.Millisecond
	frameRoundTrips = 6
)

// Fetch describes a pending request to one replica for an object above MaxOrdinary.
type Fetch struct {
	Elapsed    time.Duration // since the request was sent
	SinceFrame time.Duration // since a part of any large response arrived from the replica
	RoundTrip  time.Duration // the usual round trip to the replica
	Timeout    time.Duration // of the whole read
}

// Patience returns how much longer the read waits before it asks another replica for a second copy.
// Only data counts as progress, because a node with a hung disk still shows signs of life. Even a
// replica that makes progress leaves half of the timeout to the next one.
func (f Fetch) Patience() time.Duration {
	idle := min(f.Elapsed, f.SinceFrame)
	untilStalled := maxFrameGap + frameRoundTrips*f.RoundTrip - idle
	untilTooSlow := f.Timeout/2 - f.Elapsed
	return max(0, min(untilStalled, untilTooSlow))
}
