package longtest

import (
	"runtime/debug"
	"slices"
)

// HasRaceDetector reports whether the test was built with the race detector. That build is slow, and
// allocates by chance, because its sync.Pool drops random items.
func HasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
